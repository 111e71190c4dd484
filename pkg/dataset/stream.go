package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Record is one record on its way from a file into a batch, with its place in the file.
type Record struct {
	// Number counts the records of the file from 0, those that are left out too. That
	// of a window is the number of its first row.
	Number int64
	// Line is the line of a table on which the record begins, counted from 1; 0 if the
	// file has no lines. That of a window is the line of its last row.
	Line int
	// File is the file of an image, within the folder or archive; or of a row, if its table has several.
	File string
	// Kept has the fields of the columns that the stream keeps, as the file has them.
	Kept []string
	// Err says what is wrong with the record, which then has no values; nil if nothing is.
	Err *Error
	// Warnings name values that the training set has nothing like: numbers far outside its
	// range, unknown categories, texts of mostly unknown tokens.
	Warnings []Warning
	// Forecast says what a window of a series predicts; nil for other records.
	Forecast *Forecast

	planes [][]byte   // encoded, in the order of the manifest
	window [][]string // Kept of each row of a window; nil for a gap
}

// Stream reads records one after the other, in their order. Other than a Set it holds one
// record at a time, knows where each is from, and goes on after a bad one.
type Stream struct {
	// Keep names columns of a table whose fields come along, whatever the network reads.
	Keep []string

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
	if images, ok := spec.Options.(*Images); ok {
		return newStream(m, func(ctx context.Context, _ []string, f func(*Record) error) error {
			return images.stream(ctx, spec.env(root), from, m, f)
		}), nil
	}
	return newStream(m, fromFiles(spec, root, from, m)), nil
}

// Stream returns the records of a set, without augmentation. They have no place in a file: Number
// counts them from 0, and Keep has no effect.
func (s *Set) Stream() *Stream {
	return newStream(s.m, func(ctx context.Context, _ []string, f func(*Record) error) error { return s.each(ctx, f) })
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
		from.keep = keep
		e := newEnv("", nil)
		e.Copied = copied
		err = spec.Options.each(ctx, e, from, m, f)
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
		name, err := copyToTemp(source.WithContext(ctx, r))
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
		return public(records(ctx, keep, f))
	}}
}

func fromFiles(spec Spec, root string, from split, m *shard.Manifest) each {
	return func(ctx context.Context, keep []string, f func(*Record) error) error {
		from.keep = keep
		if from.fitted { // a split of the training file takes several passes over it
			var end func()
			ctx, end = parsecache.With(ctx)
			defer end()
		}
		return spec.Options.each(ctx, spec.env(root), from, m, f)
	}
}

// Each calls f with every record. A record holds until f returns; an error of f ends
// the pass and is returned.
func (s *Stream) Each(ctx context.Context, f func(*Record) error) error {
	return s.each(ctx, s.Keep, f)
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
		decode(b, row, r.planes[i])
	}
}

// tableOf makes a table of what each gives. bad decides what becomes of bad records: it
// returns an error, or nil to leave the record out. Without it, the first one is an error.
func tableOf(ctx context.Context, o Options, e *env, s split, m *shard.Manifest, bad func(*Record) error) (*table, error) {
	var names []string
	var log WarningLog
	naive := naiveErrors{m: m}
	t, err := e.Fill(s.files.Path, m, func(put func(planes ...[]byte) error) error {
		return o.each(ctx, e, s, m, func(r *Record) error {
			switch {
			case r.Err != nil && bad != nil:
				return bad(r)
			case r.Err != nil:
				return r.Err
			}
			if s.unlabelled && r.File != "" && r.Line == 0 {
				names = append(names, r.File)
			}
			log.Add(r.Warnings...)
			if r.Forecast != nil && !s.unlabelled {
				naive.add(r.Forecast)
			}
			return put(r.planes...)
		})
	})
	if err != nil {
		return nil, err
	}
	return &table{Table: t, names: names, naive: naive.metrics(), warnings: log.Warnings()}, nil
}

// eachOf calls f with the records of a table that load makes.
func eachOf(ctx context.Context, o Options, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	t, err := o.load(ctx, e, s, m)
	if err != nil {
		return err
	}
	return errors.Join(t.each(ctx, f), t.Close())
}

// each calls f with the records, in order.
func (t *table) each(ctx context.Context, f func(*Record) error) error {
	r := Record{planes: make([][]byte, len(t.Columns))}
	scratch := make([][]byte, len(t.Columns))
	for i, p := range t.Columns {
		scratch[i] = make([]byte, max(int(p.Stride), p.Longest))
	}
	for n := range t.Records {
		if err := ctx.Err(); err != nil {
			return err
		}
		r.Number = t.first + n
		for i := range t.Columns {
			var err error
			if r.planes[i], err = t.Columns[i].Record(scratch[i], n); err != nil {
				return err
			}
		}
		if err := f(&r); err != nil {
			return err
		}
	}
	return nil
}

// OpenRecords makes new records readable, to apply a model to them. Their file has the
// format of spec, and they are encoded as the records that the input and the fit of fitted
// describe. Targets need not be in the file and are not read. The path is relative to the
// working directory. The Set must be closed.
func OpenRecords(ctx context.Context, spec Spec, file string, fitted *shard.Manifest) (*Set, error) {
	return openNew(ctx, spec, unlabelled(spec, file), fitted)
}

// OpenLabelled makes new records and their targets readable, to evaluate a model on them.
// It is otherwise like OpenRecords.
func OpenLabelled(ctx context.Context, spec Spec, files Files, fitted *shard.Manifest) (*Set, error) {
	return openNew(ctx, spec, labelled(files), fitted)
}

func openNew(ctx context.Context, spec Spec, s split, fitted *shard.Manifest) (*Set, error) {
	m, err := newRecords(spec, fitted, !s.unlabelled)
	if err != nil {
		return nil, err
	}
	if !s.unlabelled {
		s.seen = &Part{File: s.files.main()}
	}
	t, err := spec.Options.load(ctx, newEnv("", nil), s, m)
	if err != nil {
		return nil, public(err)
	}
	if t.Records == 0 {
		err = &Error{Path: s.path, File: s.files.main(), Msg: "has no records"}
	} else if err = seal(ctx, s, t, m); err == nil {
		err = checkManifest(spec, m)
	}
	if err != nil {
		return nil, errors.Join(public(err), t.Close())
	}
	set := sealedSet(m, t)
	set.seen = s.seen
	return set, nil
}

// newRecords returns the manifest, without records, of new ones that are encoded as those
// of fitted.
func newRecords(spec Spec, fitted *shard.Manifest, labelled bool) (*shard.Manifest, error) {
	if spec.Options == nil {
		return nil, &Error{Path: "data.format", Msg: "the spec has no format"}
	}
	planes, err := spec.Options.planes(fitted, labelled)
	if err != nil {
		return nil, err
	}
	m := &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Test, Planes: planes, Input: fitted.Input, Fit: fitted.Fit}
	return m, checkPlanes(m)
}

// labelled returns the split of new records with their targets.
func labelled(files Files) split {
	return split{path: source.NewRecords, files: files, part: partition.Part{Skip: files.Skip, Take: files.Take}}
}

// unlabelled returns the split of the new records in a file.
func unlabelled(spec Spec, file string) split {
	s := split{path: source.NewRecords, unlabelled: true, files: Files{Path: file}}
	if spec.Format == idxFormat().Name {
		s.files = Files{Images: file}
	}
	return s
}

// sameInput compares the input of a manifest with what the options make of a record.
func sameInput(m *shard.Manifest, dims []int, tokens int) error {
	if slices.Equal(m.Input.Shape, dims) && m.Input.Tokens == tokens {
		return nil
	}
	text := func(dims []int, tokens int) string {
		if tokens == 0 {
			return "numbers of shape " + wording.Shape(dims)
		}
		return fmt.Sprintf("%d tokens of %d", shapes.Size(dims), tokens)
	}
	return fmt.Errorf("the model was trained on records of %s, but the job makes %s of one; use the job that it was trained by",
		text(m.Input.Shape, m.Input.Tokens), text(dims, tokens))
}
