package hub

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

var errChecksum = errors.New("the download does not match its checksum; try again, and check HF_ENDPOINT and your proxy")

// store downloads a file's content into the cache's blob directory unless it is already there, and links it to path.
func (s Snapshot) store(ctx context.Context, name, path string, meta metadata) error {
	lock, err := s.cache.lock(ctx, meta.checksum, func() {
		s.client.cfg.Notice(fmt.Sprintf("waiting for another download of %s of %s", name, s.Repo))
	})
	if err != nil {
		return err
	}
	defer lock.Close()
	if isFile(path) {
		return nil
	}
	blob := s.cache.blob(meta.checksum)
	fresh := !isFile(blob)
	if fresh {
		d := download{Snapshot: s, name: name, meta: meta}
		if err := d.run(ctx, blob); err != nil {
			return err
		}
	}
	if err := s.client.link(blob, path, fresh); err != nil || fresh {
		return err
	}
	return checkBlob(ctx, path) // The blob was downloaded for another commit, and may have been damaged since.
}

// Destination receives the bytes of a download in order. It is truncated if the download has to start over, and is read
// to verify the result.
type Destination interface {
	io.ReaderAt
	io.WriterAt
	Truncate(size int64) error
}

// Remote is a file on the hub that can be downloaded to a place other than the cache.
type Remote struct {
	// Checksum is the SHA-256 of the content for a large file, and git's object ID for a small one.
	Checksum string
	// Size is in bytes, or -1 if the hub does not report it.
	Size int64

	snapshot Snapshot
	name     string
}

// Remote looks up one of the snapshot's files on the hub. As with [Snapshot.Fetch], the error matches fs.ErrNotExist
// only if the commit has no such file.
func (s Snapshot) Remote(ctx context.Context, name string) (Remote, error) {
	if err := s.checkName(name); err != nil {
		return Remote{}, err
	}
	meta, err := s.describe(ctx, name)
	return Remote{meta.checksum, meta.size, s, name}, err
}

// CopyTo downloads the file into an empty destination, and verifies it.
func (r Remote) CopyTo(ctx context.Context, to Destination) error {
	d := download{Snapshot: r.snapshot, name: r.name, meta: metadata{checksum: r.Checksum, size: r.Size}, file: to}
	return d.complete(ctx)
}

// download is the state of one file's download.
type download struct {
	Snapshot
	name string
	meta metadata
	file Destination
	done int64 // done is the number of bytes downloaded so far, which is the current length of the file.
}

// run downloads a blob, resuming from its .incomplete file if there is one. It verifies the result and renames it into
// place. The caller must hold the blob's lock.
func (d *download) run(ctx context.Context, blob string) (err error) {
	if err := os.MkdirAll(filepath.Dir(blob), 0o777); err != nil {
		return err
	}
	file, err := os.OpenFile(blob+".incomplete", os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	d.file = file
	if d.done, err = file.Seek(0, io.SeekEnd); err == nil {
		err = d.complete(ctx)
	}
	if errors.Is(err, errChecksum) { // The bytes from an earlier run may be damaged, so try once more from the beginning.
		if err = d.reset(); err == nil {
			err = d.complete(ctx)
		}
	}
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		if errors.Is(err, errChecksum) {
			_ = os.Remove(file.Name()) // Ignore the error: the next run would discard the corrupt file too.
		}
		return err
	}
	return atomicfile.Rename(file.Name(), blob)
}

func (d *download) reset() error {
	d.done = 0
	return d.file.Truncate(0)
}

func (d *download) complete(ctx context.Context) error {
	furthest := d.done
	err := d.client.retry(ctx, false, func() (bool, error) {
		err := d.get(ctx)
		progress := d.done > furthest
		furthest = max(furthest, d.done)
		return progress, err
	})
	if err != nil {
		return err
	}
	return verify(d.file, d.done, d.meta.checksum)
}

// get makes one attempt to download the remaining bytes.
func (d *download) get(ctx context.Context) error {
	c := d.client
	if d.meta.size >= 0 && d.done >= d.meta.size {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(c.cfg.StallTimeout, func() { cancel(fmt.Errorf("the server sent no data for %v", c.cfg.StallTimeout)) })
	defer stall.Stop()
	resp, err := c.request(ctx, http.MethodGet, c.fileURL(d.Repo, d.Commit, d.name), d.done)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusPartialContent:
	case http.StatusOK: // The server sent the whole file instead of a range, so start over.
		if err := d.reset(); err != nil {
			return err
		}
	case http.StatusRequestedRangeNotSatisfiable:
		return nil // No bytes are missing. The checksum will show whether the file is correct.
	default:
		return c.statusError(resp, d.Repo)
	}
	return d.receive(resp.Body, stall)
}

// receive appends body to the file, and restarts the stall timer whenever data arrives.
func (d *download) receive(body io.Reader, stall *time.Timer) error {
	buffer := make([]byte, 256<<10)
	for {
		stall.Reset(d.client.cfg.StallTimeout)
		n, err := body.Read(buffer)
		stall.Stop()
		if d.meta.size >= 0 && d.done+int64(n) > d.meta.size {
			return errChecksum
		}
		if _, err := d.file.WriteAt(buffer[:n], d.done); err != nil {
			return err
		}
		d.done += int64(n)
		d.client.cfg.Progress(Progress{Repo: d.Repo, File: d.name, Done: d.done, Total: d.meta.size})
		if errors.Is(err, io.EOF) && d.done >= d.meta.size {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: the download stopped after %d bytes (%v); run again to resume it", ErrUnavailable, d.done, err)
		}
	}
}

// verify checks a file against the hub's checksum. That checksum is the plain SHA-256 for an LFS file, and the git
// object ID for any other file. A git object ID is a SHA-1, or a SHA-256 in repositories that use SHA-256 commits.
func verify(f io.ReaderAt, size int64, checksum string) error {
	plain, object := sha256.New(), sha256.New()
	if len(checksum) == 2*sha1.Size {
		object = sha1.New()
	}
	fmt.Fprintf(object, "blob %d\x00", size)
	for _, h := range []hash.Hash{plain, object} {
		if 2*h.Size() != len(checksum) {
			continue
		}
		if _, err := io.Copy(h, io.NewSectionReader(f, 0, size)); err != nil {
			return err
		}
		if hex.EncodeToString(h.Sum(nil)) == checksum {
			return nil
		}
	}
	return errChecksum
}

// maxLinks limits how many symbolic links are followed, to break cycles. Linux has the same limit.
const maxLinks = 40

// blobName follows the symbolic links from a model's file to its content in the Hugging Face cache (the blob), and
// returns the blob's name. It returns "" if the file links to no blob.
//
// It must not follow the links to their end. The blob may itself be a link into the shared store of huggingface_hub,
// where a file is named by its Xet hash. That looks like a SHA-256, but is a different function of the content.
func blobName(path string) string {
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if filepath.Base(filepath.Dir(target)) == "blobs" {
			return filepath.Base(target)
		}

		// The link may lead into the snapshot of another cache, as those of `cp -rs` and `ln -rs` do.
		if !filepath.IsAbs(target) {
			dir, _ := filepath.Split(path)
			target = dir + target // filepath.Join would remove "..", which is wrong if dir contains a link
		}
		path = target
	}
	return ""
}

// checkBlob verifies a cached file against the checksum under which the Hugging Face cache stores it. It does so only
// if that checksum is a SHA-256, as it is for weights. It does not check small files, because people sometimes edit
// those in the cache on purpose.
func checkBlob(ctx context.Context, path string) error {
	checksum := blobName(path)
	if len(checksum) != 2*sha256.Size || !hashPattern.MatchString(checksum) {
		return nil
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // Ignore the error: the file was only read.

	d, err := digest.Of(ctx, f)
	if err == nil && d.SHA256 != checksum {
		err = verify(f, d.Size, checksum)
	}
	if errors.Is(err, errChecksum) {
		// Report the path of the actual content. If the user deleted only a link, huggingface_hub would restore the
		// damaged file from its shared store.
		//
		// Ignore the error of EvalSymlinks: the path resolved a moment ago, when the file was opened.
		content, _ := filepath.EvalSymlinks(path)
		return fmt.Errorf("the cached file was changed or damaged after its download. Delete %s to download it again. If you changed it "+
			"on purpose, copy the model's folder and give the copy as the model", content)
	}
	return err
}
