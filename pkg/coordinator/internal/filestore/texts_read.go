package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// ErrTextLost means that every coordinator has responded, and none of them has an intact copy of a job file or
// manifest. Retrying will not help.
var ErrTextLost = errors.New("no coordinator has an intact copy; to get the file back, run `lockstep cluster restore` or submit the same job again")

// Text returns the content of a job file, manifest or similar field. If the blob reference is zero, the argument inline
// already holds the content. Otherwise the content is read from the blob store. If this node lacks the file, Text reads
// it directly from another coordinator, which needs no local disk space.
func (s *Store) Text(ctx context.Context, inline []byte, stored cluster.Blob) ([]byte, error) {
	if stored == (cluster.Blob{}) {
		return inline, nil
	}
	var text []byte
	fill := func(r io.Reader) error {
		text = make([]byte, stored.Size)
		_, err := io.ReadFull(r, text)
		return err
	}
	file, err := s.Blobs.Read(blobstore.File(stored))
	if err == nil {
		defer file.Close()
		if err = fill(file); err == nil {
			return text, nil
		}
	}
	problem := ErrTextLost
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, blobstore.ErrDiffers) {
		problem = fmt.Errorf("check the disk of coordinator %s: %w", s.conf.ID, err)
	}
	for _, from := range s.sources(nil) {
		if err = from.Read(ctx, blobstore.File(stored), fill); err == nil {
			return text, nil
		}
		if !errors.Is(err, blobstore.ErrAbsent) && !errors.Is(err, blobstore.ErrDiffers) {
			problem = fmt.Errorf("start the coordinator at %s, which may have it: %w", from.Address, err)
		}
	}
	return nil, fmt.Errorf("cannot read the job file or manifest with sha256 %.12s: %w", stored.SHA256, problem)
}

// LoadJob returns a copy of a job in which the large fields are filled in from the blob store. It does not load About,
// which workers do not need.
func (s *Store) LoadJob(ctx context.Context, j *cluster.Job) (*cluster.Job, error) {
	whole := *j
	whole.Texts.About = cluster.Blob{}
	return &whole, s.load(ctx, whole.TextFields())
}

// LoadSearch returns a copy of a search in which the large fields are filled in from the blob store.
func (s *Store) LoadSearch(ctx context.Context, h *cluster.Search) (*cluster.Search, error) {
	whole := *h
	return &whole, s.load(ctx, whole.TextFields())
}

func (s *Store) load(ctx context.Context, fields []cluster.TextField) (err error) {
	for _, f := range fields {
		*f.Inline, err = s.Text(ctx, *f.Inline, *f.Stored)
		if err != nil {
			return err
		}
	}
	return nil
}
