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

// store downloads the blob of a file, unless the cache has it, and links it to path.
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
	return checkBlob(ctx, path) // the blob was downloaded for another commit, and may have been damaged since
}

// download is the transfer of one blob, whose lock the caller holds.
type download struct {
	Snapshot
	name string
	meta metadata
	file *os.File
	done int64 // the length of file
}

// run continues the incomplete file of the blob, verifies it and renames it.
func (d *download) run(ctx context.Context, blob string) (err error) {
	if err := os.MkdirAll(filepath.Dir(blob), 0o777); err != nil {
		return err
	}
	if d.file, err = os.OpenFile(blob+".incomplete", os.O_RDWR|os.O_CREATE, 0o666); err != nil {
		return err
	}
	if d.done, err = d.file.Seek(0, io.SeekEnd); err == nil {
		err = d.complete(ctx)
	}
	if errors.Is(err, errChecksum) { // the part from an earlier run may have been damaged
		if err = d.reset(); err == nil {
			err = d.complete(ctx)
		}
	}
	if err = errors.Join(err, d.file.Sync(), d.file.Close()); err != nil {
		if errors.Is(err, errChecksum) {
			_ = os.Remove(d.file.Name()) // the next run would discard it too
		}
		return err
	}
	return atomicfile.Rename(d.file.Name(), blob)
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

// get requests the missing bytes once.
func (d *download) get(ctx context.Context) error {
	c := d.client
	if d.meta.size >= 0 && d.done >= d.meta.size {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(c.cfg.StallTimeout, func() { cancel(fmt.Errorf("no data for %v", c.cfg.StallTimeout)) })
	defer stall.Stop()
	resp, err := c.request(ctx, http.MethodGet, c.fileURL(d.Repo, d.Commit, d.name), d.done)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusPartialContent:
	case http.StatusOK: // the server ignores ranges
		if err := d.reset(); err != nil {
			return err
		}
	case http.StatusRequestedRangeNotSatisfiable:
		return nil // nothing is missing; the checksum decides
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

// verify checks the checksum: the SHA-256 of an LFS file, or the id of a git object. That is a SHA-256
// too if the commit is one.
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

// maxLinks ends a cycle of symbolic links. Linux follows as many.
const maxLinks = 40

// blobName returns the name of the blob that a file of a snapshot links to, or "" if it links to none.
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

// checkBlob compares an existing file of a snapshot with the name of its blob, if that is a SHA-256, as it is for weights.
// People edit the small files of a cache on purpose.
func checkBlob(ctx context.Context, path string) error {
	checksum := blobName(path)
	if len(checksum) != 2*sha256.Size || !hashPattern.MatchString(checksum) {
		return nil
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading only

	d, err := digest.Of(ctx, f)
	if err == nil && d.SHA256 != checksum {
		err = verify(f, d.Size, checksum)
	}
	if errors.Is(err, errChecksum) {
		// Name the file that has the bytes. If only a link were deleted, huggingface_hub would restore it from the shared store.
		content, _ := filepath.EvalSymlinks(path) // the file has just been opened
		return fmt.Errorf("the cached file no longer has the hub's checksum; delete %s to download it again. To train a changed model, name a copy of its folder", content)
	}
	return err
}
