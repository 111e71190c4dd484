// Package exampledata downloads the public data of the examples.
//
// Each file comes from URLs that name a commit, and has a checksum. Some files are converted from
// their downloads; their checksum is that of the result. Downloads go to the cache of package remote,
// which retries them and gives up when they stall. Examples that share a dataset download it once.
// A file is held in memory, and appears in the example's folder only when it is complete and verified.
package exampledata

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
)

// ErrUnavailable means that a download failed. The user can try again, or get the file in another way.
var ErrUnavailable = errors.New("cannot download")

// Dataset is a set of public files with one origin and license.
type Dataset struct {
	// Title names the dataset and its authors.
	Title, License string
	// Size is about the number of bytes to download.
	Size  int64
	Files []File
}

// File is a file in the folder of an example.
type File struct {
	Name, SHA256 string
	URLs         []string
	// convert makes the file of its downloads, which are not yet verified. Without it, the file is the one download.
	convert func(downloads [][]byte) ([]byte, error)
}

// URLs returns what is downloaded for some datasets.
func URLs(datasets []Dataset) (all []string) {
	for _, d := range datasets {
		for _, file := range d.Files {
			all = append(all, file.URLs...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Fetcher downloads datasets.
type Fetcher struct {
	// Cache is the folder for downloads.
	Cache string
	// Mirror is empty, or a URL that has the file https://HOST/PATH at Mirror/HOST/PATH.
	Mirror string
	// Log gets the license, the progress and warnings.
	Log io.Writer
}

// Fetch adds the files of a dataset to a folder. Files that exist are kept, with a warning if they differ.
func (f Fetcher) Fetch(ctx context.Context, d Dataset, folder string) error {
	fmt.Fprintf(f.Log, "data: %s\nlicense: %s\n", d.Title, d.License)
	for _, file := range d.Files {
		to := filepath.Join(folder, file.Name)
		if kept, err := f.keep(file, to); err != nil {
			return err
		} else if kept {
			continue
		}
		content, err := f.content(ctx, file, d.Size)
		if err != nil {
			return err
		}
		kept, err := f.keep(file, to) // the download may have taken long
		if err == nil && !kept {
			err = atomicfile.Write(to, atomicfile.Bytes(content))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keep reports whether something exists at path, and warns unless that is the file.
func (f Fetcher) keep(file File, path string) (bool, error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if digestOf(path) != file.SHA256 {
		fmt.Fprintf(f.Log, "warning: %s is not the published file, and is kept; remove it to get that one\n", path)
	}
	return true, nil
}

// digestOf returns the SHA-256 of a file, or "" if it is not a regular file that can be read.
func digestOf(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	r, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer r.Close()
	h := sha256.New()
	if _, err := io.Copy(h, r); err != nil {
		return ""
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// content returns the verified content of a file, from the cache if possible.
func (f Fetcher) content(ctx context.Context, file File, size int64) ([]byte, error) {
	var urls, copies []string
	for _, url := range file.URLs {
		if f.Mirror != "" {
			url = remote.Join(f.Mirror, strings.TrimPrefix(url, "https://"))
		}
		place, err := (&remote.Copies{Dir: f.Cache}).Place(url)
		if err != nil {
			return nil, err
		}
		urls, copies = append(urls, url), append(copies, place)
	}
	if content, err := file.read(copies); err == nil {
		return content, nil
	}
	for i, url := range urls {
		_ = os.Remove(copies[i]) // remote would keep a damaged copy that has the size and time of its source
		if err := f.download(ctx, url, file.Name, size); ctx.Err() != nil {
			return nil, ctx.Err()
		} else if err != nil {
			return nil, fmt.Errorf("%w %w", ErrUnavailable, err)
		}
	}
	content, err := file.read(copies)
	if err != nil {
		return nil, fmt.Errorf("%s does not give %s: %w; a proxy or mirror may have changed the download", pathscope.RedactURL(urls[0]), file.Name, err)
	}
	return content, nil
}

// download copies a URL to the cache. It stops a server that sends much more than size bytes.
func (f Fetcher) download(ctx context.Context, url, name string, size int64) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	t := display.NewTransfer(f.Log, "downloading "+name)
	defer t.End()
	copies := &remote.Copies{Dir: f.Cache, Update: func(done, all int64) {
		if t.Update(done, all); done > 4*size {
			stop(fmt.Errorf("%s: the server sends much more than the size of the file", pathscope.RedactURL(url)))
		}
	}}
	_, err := copies.Get(ctx, url)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// read makes the file of the copies of its URLs, and verifies it.
func (file File) read(copies []string) (content []byte, err error) {
	downloads := make([][]byte, len(copies))
	for i, path := range copies {
		if downloads[i], err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	if content = downloads[0]; file.convert != nil {
		if content, err = file.convert(downloads); err != nil {
			return nil, err
		}
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(content)); got != file.SHA256 {
		return nil, fmt.Errorf("the SHA-256 is %s instead of %s", got, file.SHA256)
	}
	return content, nil
}
