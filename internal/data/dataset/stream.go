package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Stream reads records sequentially. Unlike a Set, it holds only one record at a time, reports where each record comes
// from, and continues after an invalid record.
type Stream struct {
	// Keep lists table columns whose unparsed values are returned in Record.Kept. They need not be inputs of the
	// network.
	Keep []string
	// Limit is the maximum number of records that Each yields. Zero means no limit.
	Limit int64
	// LocationsOnly means that the caller needs to know only where each record comes from. Images are then not decoded.
	LocationsOnly bool

	m       *shard.Manifest
	batcher *batcher
	each    each
}

// StreamSplit returns a Stream over the records of one split. m must be a manifest that Build returned for the same
// spec and root.
func StreamSplit(spec Spec, root string, m *shard.Manifest) (*Stream, error) {
	if err := checkManifest(spec, m); err != nil {
		return nil, err
	}
	from, err := spec.splitOf(m)
	if err != nil {
		return nil, err
	}
	if stream := spec.hooks().Stream; stream != nil {
		var s *Stream
		s = newStream(m, func(ctx context.Context, keep []string, f func(*Record) error) error {
			from.Keep, from.LocationsOnly = keep, s.LocationsOnly
			return stream(ctx, spec.env(root), from, m, f)
		})
		return s, nil
	}
	return newStream(m, fromFiles(spec, root, from, m)), nil
}

// Stream returns a Stream over the records of the set, without augmentation. The records carry no file locations, and
// Keep has no effect. Record.Number counts them from 0 in the order of the data files. If the set is preshuffled and
// was opened with OpenShards, the records arrive in the order of the shards instead.
func (s *Set) Stream() *Stream {
	return newStream(s.m, func(ctx context.Context, _ []string, f func(*Record) error) error {
		return core.EachStored(ctx, s.m, s.shards, f)
	})
}

// StreamRecords returns a Stream over a file of records for prediction. The file has the format of spec, and its path
// is relative to the working directory. The records are encoded like the model's training records, using the Input and
// the Fit of the given manifest. The file need not contain targets, and they are not read.
func StreamRecords(spec Spec, file string, fitted *shard.Manifest) (*Stream, error) {
	m, err := newRecords(spec, fitted, false)
	if err != nil {
		return nil, err
	}
	return newStream(m, fromFiles(spec, "", unlabelled(spec, file), m)), nil
}

// StreamLabelled is like [OpenLabelled], but returns the records and their targets as a Stream.
func StreamLabelled(spec Spec, files Files, fitted *shard.Manifest) (*Stream, error) {
	m, err := newRecords(spec, fitted, true)
	if err != nil {
		return nil, err
	}
	return newStream(m, fromFiles(spec, "", labelled(files), m)), nil
}

// StreamHeldOut returns a Stream over the test records of a time series, or over its validation records if there is no
// test set. They are encoded with the preprocessing that the given manifest records. Unlike StreamSplit, it does not
// need the held-out split's own manifest.
func StreamHeldOut(spec Spec, root string, fitted *shard.Manifest) (*Stream, error) {
	m, err := newRecords(spec, fitted, true)
	if err != nil {
		return nil, err
	}
	if spec.Test.IsZero() {
		m.Split = shard.Validation
	}
	from, err := spec.splitOf(m)
	if err != nil {
		return nil, err
	}
	return newStream(m, fromFiles(spec, root, from, m)), nil
}

// StreamInput returns a Stream that reads records for prediction from r, which has the same format as a data file.
// Errors use the given name as the file name. The Stream can be read only once.
func StreamInput(spec Spec, r io.Reader, name string, fitted *shard.Manifest) (*Stream, error) {
	m, err := newRecords(spec, fitted, false)
	if err != nil {
		return nil, err
	}
	return newStream(m, func(ctx context.Context, keep []string, f func(*Record) error) error {
		copied, err := spool(ctx, r)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		from := unlabelled(spec, name)
		from.Keep = keep
		e := core.NewEnv("", nil)
		e.Copied = copied
		err = spec.Options.Reader().Each(ctx, e, from, m, f)
		return errors.Join(err, os.Remove(copied))
	}), nil
}

// spool copies all of r to a temporary file, and returns the file's name. A copy is needed because formats read their
// input more than once. If ctx is canceled, spool returns without waiting for r.
func spool(ctx context.Context, r io.Reader) (string, error) {
	type result struct {
		name string
		err  error
	}
	done := make(chan result)
	go func() {
		name, err := copyToTemp(datafile.WithContext(ctx, r))
		select {
		case done <- result{name, err}:
		case <-ctx.Done():
			if err == nil {
				_ = os.Remove(name) // Ignore the error: spool has already returned, so there is no caller to report it to.
			}
		}
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case r := <-done:
		return r.name, r.err
	}
}

// copyToTemp copies r to a new temporary file, and returns its name.
func copyToTemp(r io.Reader) (string, error) {
	f, err := os.CreateTemp("", "lockstep-*.records")
	if err != nil {
		return "", err
	}
	_, err = io.Copy(f, r)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// each is a function that iterates over the records of a Stream, and calls f for each one. keep lists the columns to
// return in Record.Kept.
type each = func(ctx context.Context, keep []string, f func(*Record) error) error

func newStream(m *shard.Manifest, records each) *Stream {
	return &Stream{m: m, batcher: newBatcher(m), each: func(ctx context.Context, keep []string, f func(*Record) error) error {
		return core.Public(records(ctx, keep, f))
	}}
}

func fromFiles(spec Spec, root string, from core.Split, m *shard.Manifest) each {
	return func(ctx context.Context, keep []string, f func(*Record) error) error {
		from.Keep = keep
		// Reading a split of the training file takes several passes, so parse the file only once and cache the result.
		if from.Fitted {
			var end func()
			ctx, end = parsecache.With(ctx)
			defer end()
		}
		return spec.Options.Reader().Each(ctx, spec.env(root), from, m, f)
	}
}

// Each calls f for every record. A record is valid only until f returns. If f returns an error, Each stops and returns
// that error.
func (s *Stream) Each(ctx context.Context, f func(*Record) error) error {
	left, enough := s.Limit, errors.New("the limit is reached")
	err := s.each(ctx, s.Keep, func(r *Record) error {
		err := f(r)
		left--
		if err == nil && left == 0 {
			return enough
		}
		return err
	})
	if errors.Is(err, enough) {
		return nil
	}
	return err
}

// NewBatch allocates a batch with capacity for the given number of records.
func (s *Stream) NewBatch(rows int) *nn.Batch {
	b := s.batcher.newBatch(rows, 1)
	b.Lanes, b.Rows = append(b.Lanes, 0), append(b.Rows, 0, 0)
	return b
}

// Put decodes r into the given row of a batch that NewBatch returned. Rows must be filled in order, starting at 0.
func (s *Stream) Put(b *nn.Batch, row int, r *Record) {
	for i, decode := range s.batcher.decodes {
		decode(b, row, core.DataOf(r).Planes[i])
	}
}

// OpenLabelled reads new records and their targets, so that a model can be evaluated on them. The records are encoded
// as by [StreamRecords], but an invalid record is an error. The caller must close the Set.
func OpenLabelled(ctx context.Context, spec Spec, files Files, fitted *shard.Manifest) (*Set, error) {
	return openNew(ctx, spec, labelled(files), fitted)
}

func openNew(ctx context.Context, spec Spec, s core.Split, fitted *shard.Manifest) (*Set, error) {
	m, err := newRecords(spec, fitted, !s.Unlabelled)
	if err != nil {
		return nil, err
	}
	if !s.Unlabelled {
		s.Seen = &Part{File: core.MainFile(s.Files)}
	}
	t, err := spec.Options.Reader().Load(ctx, core.NewEnv("", nil), s, m)
	if err != nil {
		return nil, core.Public(err)
	}
	if t.Records == 0 {
		msg := "the file has no records"
		if spec.hooks().ClassFolders && !s.Unlabelled {
			msg = "no images were found in class folders; evaluation needs one subfolder per class, such as cats/1.jpg. " +
				"To label images whose classes are unknown, use `lockstep predict`"
		}
		err = &Error{Path: s.Path, File: core.MainFile(s.Files), Msg: msg}
	} else if err = cutShards(s, t, m, PreshuffleNever); err == nil {
		_, err = seal(ctx, s, t, m, recordstore.Target{})
	}
	if err == nil {
		err = checkManifest(spec, m)
	}
	if err != nil {
		return nil, errors.Join(core.Public(err), t.Close())
	}
	set := tableSet(m, t, false)
	set.seen = s.Seen
	return set, nil
}

// newRecords returns a manifest for reading new data with the same preprocessing as the given manifest. The result has
// no records or shards yet.
func newRecords(spec Spec, fitted *shard.Manifest, labelled bool) (*shard.Manifest, error) {
	if spec.Options == nil {
		return nil, &Error{Path: "data.format", Msg: "the job does not specify the format of its data"}
	}
	planes, err := spec.Options.Reader().Planes(fitted, labelled)
	if err != nil {
		return nil, err
	}
	m := &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Test, Planes: planes, Input: fitted.Input, Fit: fitted.Fit}
	return m, checkPlanes(m)
}

// labelled returns the split for reading new records together with their targets.
func labelled(files Files) core.Split {
	return core.Split{Path: datafile.NewRecords, Files: files, Part: partition.Part{Skip: files.Skip, Take: files.Take}}
}

// unlabelled returns the split for reading the records in file without targets, for prediction.
func unlabelled(spec Spec, file string) core.Split {
	s := core.Split{Path: datafile.NewRecords, Unlabelled: true, Files: Files{Path: file}}
	if files := spec.hooks().NewRecords; files != nil {
		s.Files = files(file)
	}
	return s
}
