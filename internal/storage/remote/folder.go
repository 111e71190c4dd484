package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Folder is the address of a folder in S3 in which this machine keeps series of files: each series
// is a folder there, and the names of its files rise.
type Folder string

// Check returns an error unless f is an address of S3.
func (f Folder) Check() error {
	if bucket, _ := split(string(f)); !isS3(string(f)) || bucket == "" {
		return fmt.Errorf("%q: give an address such as s3://bucket/folder", pathscope.RedactURL(string(f)))
	}
	if pathscope.RedactURL(string(f)) != string(f) {
		return errKeysInURL
	}
	return nil
}

// Put writes a file, from its beginning, to a series.
func (f Folder) Put(ctx context.Context, series, name string, from *os.File) error {
	return Put(ctx, Join(string(f), series+"/"+name), from)
}

// Newest copies the last file of a series to a folder of this machine and returns its path. After an
// error, the next call continues where this one broke off. If the series is empty, the error is
// ErrAbsent.
func (f Folder) Newest(ctx context.Context, series, dir string) (path string, err error) {
	all, err := f.list(ctx, series)
	if err != nil {
		return "", err
	}
	return (&Copies{Dir: dir}).Get(ctx, all[len(all)-1])
}

// Prune deletes all files of a series except the last keep.
func (f Folder) Prune(ctx context.Context, series string, keep int) error {
	all, err := f.list(ctx, series)
	if errors.Is(err, ErrAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	b, err := newBucket(ctx, string(f))
	if err != nil {
		return err
	}
	for _, address := range all[:max(len(all)-keep, 0)] {
		if err := b.remove(ctx, address); err != nil {
			return err
		}
	}
	return nil
}

// list returns the addresses of the files of a series, in order, or ErrAbsent.
func (f Folder) list(ctx context.Context, series string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	b, err := newBucket(ctx, string(f))
	if err != nil {
		return nil, err
	}
	folder := Join(string(f), series)
	found, err := b.find(ctx, folder)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", folder, err)
	}
	var all []string
	for _, o := range found {
		if strings.HasPrefix(o.address, folder+"/") {
			all = append(all, o.address)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s: %w", folder, ErrAbsent)
	}
	slices.Sort(all)
	return all, nil
}

func (b *bucket) remove(ctx context.Context, address string) error {
	name, key := split(address)
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	return b.inRegion(ctx, func() error { return b.client.RemoveObject(ctx, name, key, minio.RemoveObjectOptions{}) })
}
