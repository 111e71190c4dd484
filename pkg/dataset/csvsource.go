package dataset

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tabular"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvSource is a split of a table, with the options that read it. Its methods are the passes over its
// rows; within a parsecache session only the first of them parses the file.
type csvSource struct {
	opts *CSV // with their defaults
	env  *env
	split
}

// rows opens the split and reads its header. The wanted columns must be there.
func (s csvSource) rows(ctx context.Context, doing string, wanted []shard.Column) (*tabular.Rows, error) {
	file := tabular.File{Field: s.path, Name: s.files.Path, Doing: doing, Part: s.part, Training: s.fitted, Skips: s.files.Skip > 0}
	return tabular.Open(ctx, s.env.Dir, file, readOptions(s.opts), wanted)
}

// openRows opens the rows of a split; doing is for progress reports.
func openRows(ctx context.Context, o *CSV, e *env, s split, doing string, wanted []shard.Column) (*tabular.Rows, error) {
	return csvSource{o, e, s}.rows(ctx, doing, wanted)
}

// namedRows is rows for a table that is not fitted yet. It must have the columns that the job names.
func (s csvSource) namedRows(ctx context.Context, doing string) (*tabular.Rows, error) {
	rows, err := s.rows(ctx, doing, namedColumns(s.opts))
	if err != nil {
		return nil, err
	}
	if err := s.checkNames(rows); err != nil {
		_ = rows.Close() // opened for reading only
		return nil, err
	}
	return rows, nil
}

// checkNames compares the columns that the job names with those of the file.
func (s csvSource) checkNames(rows *tabular.Rows) error {
	o := s.opts
	var errs Errors
	index := rows.Index()
	unknown := func(path, name string) {
		if _, found := index[name]; found {
			return
		}
		e := &Error{Path: path, Msg: fmt.Sprintf("%s has no column %q%s", s.files.Path, name, suggest.DidYouMean(name, rows.Names))}
		if len(errs) == 0 {
			e.Msg += "; its columns are " + wording.ClipList(rows.Names)
		}
		errs = append(errs, e)
	}
	for _, name := range targetNames(o) {
		unknown("data.target", name)
	}
	for _, name := range inputColumns(o) {
		unknown("data.inputs."+inputOfColumn(o, name), name)
	}
	for i, out := range o.Outputs {
		if out.Mask != "" {
			unknown(fmt.Sprintf("outputs[%d].mask", i), out.Mask)
		}
	}
	if o.Weight != "" {
		unknown("data.weight", o.Weight)
	}
	for _, name := range o.Coerce {
		unknown("data.coerce", name)
	}
	for _, name := range sortedKeys(o.Columns) {
		unknown("data.columns."+name, name)
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

func (o *CSV) load(ctx context.Context, e *env, s split, m *shard.Manifest) (*splitTable, error) {
	if s.seen != nil {
		e.Records = notesOf(s.seen).expected
	}
	return tableOf(ctx, o, e, s, m, nil)
}

func (o *CSV) each(ctx context.Context, e *env, from split, m *shard.Manifest, f func(*Record) error) error {
	o = tableWithDefaults(o)
	s, err := csvSource{o, e, from}.assign(ctx)
	if err != nil {
		return err
	}
	if s.holdout != nil { // the seed decides whether a rare category is trained
		o.Unknown = "zero"
	}
	o.fitted = m
	if o.unlabelled = s.unlabelled; o.unlabelled {
		o.nameAll(m)
	}
	s.part.Thresholds, s.part.Validation.Thresholds = m.Borders, m.HeldBorders
	rows, err := s.rows(ctx, "encoding", trainedColumns(o, m))
	if err != nil {
		return err
	}
	defer rows.Close()
	c, err := newRowEncoder(o, rows, m)
	if err != nil {
		return err
	}
	c.ctx, c.seen, c.images = ctx, s.seen, newImageReader(e, from)
	kept, err := rows.Find(s.keep)
	if err != nil {
		return err
	}
	var inputs []byte
	c.queue = c.newQueue(e.threads, func(r *Record) error {
		if n := len(m.Input.Features); n > 0 && s.seen != nil && r.Err == nil {
			inputs = inputs[:0]
			for _, plane := range dataOf(r).planes[:n] {
				inputs = append(inputs, plane...)
			}
			notesOf(s.seen).inputs.Add(stats.Fingerprint(inputs))
		}
		return f(r)
	})
	if c.quantiles = newQuantileQueue(c, c.queue.emit); c.quantiles != nil {
		c.queue.emit = c.quantiles.add
	}
	return c.emitAll(kept)
}
