// Package exampledata downloads the public datasets that the examples use.
//
// Each file is downloaded from URLs that are pinned to a commit, and is verified against a checksum. Some files are
// converted after the download, and their checksum applies to the converted file.
//
// Downloads go through the cache of package remote, which retries them and gives up when they stall. Examples that
// share a dataset therefore download it only once. A file is assembled in memory, and appears in the example's folder
// only when it is complete and verified.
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

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// ErrUnavailable means that a download failed. The user can try again, or get the file in another way.
var ErrUnavailable = errors.New("cannot download")

// Dataset is a set of public files with one origin and license.
type Dataset struct {
	// Title gives the dataset's name and its authors. License describes its terms of use.
	Title, License string
	// Size is the approximate download size in bytes.
	Size  int64
	Files []File
}

// File describes one data file that is downloaded into an example's folder.
type File struct {
	Name, SHA256 string
	URLs         []string
	// convert builds the file's content from the downloads of its URLs, which have not been verified yet. If convert is
	// nil, the file is the single download, unchanged.
	convert func(downloads [][]byte) ([]byte, error)
}

// URLs returns the sorted list of distinct URLs that fetching the datasets would download.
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
	// Mirror is an optional base URL to download from instead. The file https://HOST/PATH is then fetched from
	// Mirror/HOST/PATH.
	Mirror string
	// Log receives each dataset's license, the download progress and warnings.
	Log io.Writer
}

// Fetch downloads the files of a dataset into a folder. It never overwrites an existing file, and prints a warning if
// that file differs from the published one.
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
		kept, err := f.keep(file, to) // Check again, because the file may have been created during the download.
		if err == nil && !kept {
			err = atomicfile.Write(to, atomicfile.Bytes(content))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keep reports whether something already exists at path. It prints a warning if that is not the expected file,
// according to its checksum.
func (f Fetcher) keep(file File, path string) (bool, error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if digestOf(path) != file.SHA256 {
		fmt.Fprintf(f.Log, "warning: %s differs from the published file, and was left unchanged; remove it to download the original\n", path)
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
	// Try the cached downloads first. If they are missing or fail the checksum, download all of them again.
	if content, err := file.read(copies); err == nil {
		return content, nil
	}
	for i, url := range urls {
		// Delete the cached copy first. Package remote would otherwise reuse a damaged copy whose size and modification
		// time match the server's.
		_ = os.Remove(copies[i])
		if err := f.download(ctx, url, file.Name, size); ctx.Err() != nil {
			return nil, ctx.Err()
		} else if err != nil {
			return nil, fmt.Errorf("%w %w", ErrUnavailable, err)
		}
	}
	content, err := file.read(copies)
	if err != nil {
		return nil, fmt.Errorf("the download from %s does not contain the expected %s: %w; a proxy or mirror may have changed the download", pathscope.RedactURL(urls[0]), file.Name, err)
	}
	return content, nil
}

// download downloads a URL into the cache. It aborts if the server sends more than four times the expected size.
func (f Fetcher) download(ctx context.Context, url, name string, size int64) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	t := display.NewTransfer(f.Log, "downloading "+name)
	defer t.End()
	copies := &remote.Copies{Dir: f.Cache, Update: func(done, all int64) {
		t.Update(done, all)
		if done > 4*size {
			stop(fmt.Errorf("%s: the server sends much more data than the expected size of the file", pathscope.RedactURL(url)))
		}
	}}
	_, err := copies.Get(ctx, url)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// read builds the file's content from the cached downloads of its URLs, and verifies the checksum.
func (file File) read(copies []string) (content []byte, err error) {
	downloads := make([][]byte, len(copies))
	for i, path := range copies {
		if downloads[i], err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	content = downloads[0]
	if file.convert != nil {
		if content, err = file.convert(downloads); err != nil {
			return nil, err
		}
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(content)); got != file.SHA256 {
		return nil, fmt.Errorf("the SHA-256 is %s instead of %s", got, file.SHA256)
	}
	return content, nil
}
