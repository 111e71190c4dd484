package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/minio/minio-go/v7"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Folder is the s3:// URL of a directory that holds series of files, such as the checkpoints of jobs. Each series is a
// subdirectory, in which newer files have names that sort later.
type Folder string

// Check returns an error unless the folder is an s3:// URL without embedded credentials.
func (f Folder) Check() error {
	if bucket, _ := split(string(f)); !isS3(string(f)) || bucket == "" {
		return fmt.Errorf("%q is not an S3 folder: give a URL such as s3://bucket/folder", pathscope.RedactURL(string(f)))
	}
	if pathscope.RedactURL(string(f)) != string(f) {
		return errKeysInURL
	}
	return nil
}

// Put uploads the whole content of a local file into one of the folder's subdirectories (a series), under the given
// name.
func (f Folder) Put(ctx context.Context, series, name string, from *os.File) error {
	return Put(ctx, Join(string(f), series+"/"+name), from)
}

// Newest downloads the newest file of one of the folder's subdirectories (a series) into the local directory dir, and
// returns its path. After an error, the next call resumes the download. If the subdirectory is empty, the error is
// ErrAbsent.
func (f Folder) Newest(ctx context.Context, series, dir string) (path string, err error) {
	all, err := f.list(ctx, series)
	if err != nil {
		return "", err
	}
	return (&Copies{Dir: dir}).Get(ctx, all[len(all)-1])
}

// Prune deletes the oldest files in one of the folder's subdirectories (a series). The keep parameter is the maximum
// number of files that remain.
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

// list returns the sorted URLs of the files in one of the folder's subdirectories (a series), or ErrAbsent if there are
// none.
func (f Folder) list(ctx context.Context, series string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	b, err := newBucket(ctx, string(f))
	if err != nil {
		return nil, err
	}
	folder := Join(string(f), series)
	found, err := b.find(ctx, folder+"/")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", folder, err)
	}
	var all []string
	for _, o := range found {
		all = append(all, o.address)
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
