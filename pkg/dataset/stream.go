package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Stream reads records one after the other, in their order. Other than a Set it holds one
// record at a time, knows where each is from, and goes on after a bad one.
type Stream struct {
	// Keep names columns of a table whose fields come along, whatever the network reads.
	Keep []string
	// Limit, unless it is 0, is the number of records after which Each ends.
	Limit int64

	m       *shard.Manifest
	batcher *batcher
	each    each
}

// StreamSplit returns the records of a manifest that Build returned for the same spec
// and root.
func StreamSplit(spec Spec, root string, m *shard.Manifest) (*Stream, error) {
	if err := checkManifest(spec, m); err != nil {
		return nil, err
	}
	from, err := spec.splitOf(m)
	if err != nil {
		return nil, err
	}
	if stream := spec.hooks().Stream; stream != nil {
		return newStream(m, func(ctx context.Context, keep []string, f func(*Record) error) error {
			from.Keep = keep
			return stream(ctx, spec.env(root), from, m, f)
		}), nil
	}
	return newStream(m, fromFiles(spec, root, from, m)), nil
}

// Stream returns the records of a set, without augmentation. They have no place in a file: Number
// counts them from 0 in the order of the files, and Keep has no effect. A preshuffled set of OpenShards gives them in the order of its shards.
func (s *Set) Stream() *Stream {
	return newStream(s.m, func(ctx context.Context, _ []string, f func(*Record) error) error {
		return core.EachStored(ctx, s.m, s.shards, f)
	})
}

// StreamRecords returns the new records of a file, as OpenRecords does.
func StreamRecords(spec Spec, file string, fitted *shard.Manifest) (*Stream, error) {
	m, err := newRecords(spec, fitted, false)
	if err != nil {
		return nil, err
	}
	return newStream(m, fromFiles(spec, "", unlabelled(spec, file), m)), nil
}

// StreamLabelled returns new records with their targets, as OpenLabelled does.
func StreamLabelled(spec Spec, files Files, fitted *shard.Manifest) (*Stream, error) {
	m, err := newRecords(spec, fitted, true)
	if err != nil {
		return nil, err
	}
	return newStream(m, fromFiles(spec, "", labelled(files), m)), nil
}

// StreamHeldOut returns the test records of series, or without any their validation records, encoded
// as fitted says. Unlike StreamSplit it needs no manifest of theirs.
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

// StreamInput returns the new records that r gives, as if they were in a file; name is what
// errors call it. They can be read once.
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

// spool copies all of r to a temporary file and returns its name: formats look at a file
// more than once. It does not wait for r after ctx has ended.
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
				_ = os.Remove(name) // nobody is left to tell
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

// each passes over the records of a Stream.
type each = func(ctx context.Context, keep []string, f func(*Record) error) error

func newStream(m *shard.Manifest, records each) *Stream {
	return &Stream{m: m, batcher: newBatcher(m), each: func(ctx context.Context, keep []string, f func(*Record) error) error {
		return core.Public(records(ctx, keep, f))
	}}
}

func fromFiles(spec Spec, root string, from core.Split, m *shard.Manifest) each {
	return func(ctx context.Context, keep []string, f func(*Record) error) error {
		from.Keep = keep
		if from.Fitted { // a split of the training file takes several passes over it
			var end func()
			ctx, end = parsecache.With(ctx)
			defer end()
		}
		return spec.Options.Reader().Each(ctx, spec.env(root), from, m, f)
	}
}

// Each calls f with every record. A record holds until f returns; an error of f ends
// the pass and is returned.
func (s *Stream) Each(ctx context.Context, f func(*Record) error) error {
	left, enough := s.Limit, errors.New("the limit is reached")
	err := s.each(ctx, s.Keep, func(r *Record) error {
		err := f(r)
		if left--; err == nil && left == 0 {
			return enough
		}
		return err
	})
	if errors.Is(err, enough) {
		return nil
	}
	return err
}

// NewBatch returns a batch with room for rows records.
func (s *Stream) NewBatch(rows int) *nn.Batch {
	b := s.batcher.newBatch(rows, 1)
	b.Lanes, b.Rows = append(b.Lanes, 0), append(b.Rows, 0, 0)
	return b
}

// Put decodes a record into a row of a batch of NewBatch. Rows must be put in order, from 0.
func (s *Stream) Put(b *nn.Batch, row int, r *Record) {
	for i, decode := range s.batcher.decodes {
		decode(b, row, core.DataOf(r).Planes[i])
	}
}

// OpenRecords makes new records readable, to apply a model to them. Their file has the
// format of spec, and they are encoded as the records that the input and the fit of fitted
// describe. Targets need not be in the file and are not read. The path is relative to the
// working directory. A bad record is an error, but an empty row that cannot be encoded is left out
// with a warning; StreamRecords keeps the place of both. The Set must be closed.
func OpenRecords(ctx context.Context, spec Spec, file string, fitted *shard.Manifest) (*Set, error) {
	return openNew(ctx, spec, unlabelled(spec, file), fitted)
}

// OpenLabelled makes new records and their targets readable, to evaluate a model on them.
// It is otherwise like OpenRecords.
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
		err = &Error{Path: s.Path, File: core.MainFile(s.Files), Msg: "has no records"}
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

// newRecords returns the manifest, without records, of new ones that are encoded as those
// of fitted.
func newRecords(spec Spec, fitted *shard.Manifest, labelled bool) (*shard.Manifest, error) {
	if spec.Options == nil {
		return nil, &Error{Path: "data.format", Msg: "the spec has no format"}
	}
	planes, err := spec.Options.Reader().Planes(fitted, labelled)
	if err != nil {
		return nil, err
	}
	m := &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Test, Planes: planes, Input: fitted.Input, Fit: fitted.Fit}
	return m, checkPlanes(m)
}

// labelled returns the split of new records with their targets.
func labelled(files Files) core.Split {
	return core.Split{Path: datafile.NewRecords, Files: files, Part: partition.Part{Skip: files.Skip, Take: files.Take}}
}

// unlabelled returns the split of the new records in a file.
func unlabelled(spec Spec, file string) core.Split {
	s := core.Split{Path: datafile.NewRecords, Unlabelled: true, Files: Files{Path: file}}
	if files := spec.hooks().NewRecords; files != nil {
		s.Files = files(file)
	}
	return s
}
