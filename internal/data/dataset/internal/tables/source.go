package tables

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvSource is one split of a table together with the options for reading it. Each of its methods makes a pass over the
// rows. Within a parsecache session, only the first pass parses the file, and later passes read the cached result.
type csvSource struct {
	opts *CSV // with defaults applied
	env  *core.Env
	core.Split
}

// rows opens the split and reads its header. The string argument labels the pass in progress reports. The last argument
// lists the columns that the table must have, which guide the detection of its header and CSV dialect.
func (s csvSource) rows(ctx context.Context, doing string, wanted []shard.Column) (*tablefile.Rows, error) {
	if s.Derived != nil {
		return s.Derived.Open(ctx, doing, s.Part), nil
	}
	file := tablefile.File{Field: s.Path, Name: s.Files.Path, Doing: doing, Part: s.Part, Training: s.Fitted, Skips: s.Files.Skip > 0}
	o := ReadOptions(s.opts)
	o.Named = slices.Clone(s.Keep)
	for _, c := range NamedColumns(s.opts) {
		o.Named = append(o.Named, c.Name)
	}
	return tablefile.Open(ctx, s.env.Dir, file, o, wanted)
}

// OpenRows opens a split for reading row by row. The string argument labels the pass in progress reports, for example
// "fitting".
func OpenRows(ctx context.Context, o *CSV, e *core.Env, s core.Split, doing string, wanted []shard.Column) (*tablefile.Rows, error) {
	return csvSource{o, e, s}.rows(ctx, doing, wanted)
}

// NeededRules returns the version of the parsing rules that a new job needs for this training table. It implements
// dataset.NeededRules.
func NeededRules(ctx context.Context, o *CSV, e *core.Env, s core.Split) rules.Version {
	o = WithDefaults(o)
	file := tablefile.File{Field: s.Path, Name: s.Files.Path, Training: true}
	return tablefile.NeededRules(ctx, e.Dir, file, *ReadOptions(o), NamedColumns(o))
}

// namedRows opens the split for a pass that runs before the encoders are fitted. It returns an error unless the table
// has every column that the job mentions.
func (s csvSource) namedRows(ctx context.Context, doing string) (*tablefile.Rows, error) {
	rows, err := s.rows(ctx, doing, NamedColumns(s.opts))
	if err != nil {
		return nil, err
	}
	if err := s.checkNames(rows); err != nil {
		_ = rows.Close() // Ignore the error, because the file was only read.
		return nil, err
	}
	return rows, nil
}

// checkNames returns an error for each column that the job mentions but the file does not have.
func (s csvSource) checkNames(rows *tablefile.Rows) error {
	o := s.opts
	var errs core.Errors
	index := rows.Index()
	reported := map[string]bool{} // Several fields of a job may mention the same column.
	unknown := func(path, name string) {
		if _, found := index[name]; found || reported[name] {
			return
		}
		reported[name] = true

		hint := suggest.DidYouMean(name, rows.Names)
		if len(errs) == 0 { // List the columns only once.
			hint = rows.ColumnsHint(name) + headerRemedy(rows, name)
		}
		errs = append(errs, &core.Error{Path: path, Err: finding.NoColumn, Msg: fmt.Sprintf("%s has no column %q%s", cmp.Or(rows.FileName(), s.Files.Path), name, hint)})
	}
	for _, name := range TargetNames(o) {
		unknown("data.target", name)
	}
	// The user may have meant a single column whose name contains commas.
	if whole := strings.Join(o.Targets, ","); len(errs) > 0 && whole != "" && slices.Contains(rows.Names, whole) {
		return &core.Error{Path: "data.target", Msg: fmt.Sprintf("the name of the target contains a comma, so it was read as a list of "+
			"columns. To predict the single column %q, use %s",
			whole, remedy.Set("data.target", whole))}
	}
	for _, name := range inputColumns(o) {
		unknown("data.inputs."+InputOfColumn(o, name), name)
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
	for _, name := range core.SortedKeys(o.Columns) {
		unknown("data.columns."+name, name)
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

func (o *CSV) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	if s.Seen != nil {
		e.Records = core.NotesOf(s.Seen).Expected
	}
	return core.TableOf(ctx, o, e, s, m, nil)
}

func (o *CSV) each(ctx context.Context, e *core.Env, from core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	o = WithDefaults(o)
	s, err := csvSource{o, e, from}.assign(ctx)
	if err != nil {
		return err
	}
	// When rows are held out of the training file, the seed decides whether a rare category is in the training set, so
	// an unknown category must not be an error.
	if s.Holdout != nil {
		o.Unknown = "zero"
	}
	o.fitted = m
	o.unlabelled = s.Unlabelled
	if o.unlabelled {
		o.setDefaultNames(m)
	}
	s.Part.Thresholds, s.Part.Validation.Thresholds = m.Borders, m.HeldBorders
	images := s.locateImages(ctx, imageColumns(o), TrainedColumns(o, m))
	rows, err := s.rows(ctx, "encoding", TrainedColumns(o, m))
	if err != nil {
		return err
	}
	defer rows.Close()
	c, err := NewRowEncoder(o, rows, m)
	if err != nil {
		return err
	}
	c.ctx, c.images = ctx, images
	c.holdout = s.Holdout
	c.Observe(s.Seen)
	kept, err := findKept(rows, s.Keep)
	if err != nil {
		return err
	}
	var inputs []byte
	c.queue = c.newQueue(e.Threads, func(r *core.Record) error {
		// Fingerprint each record's inputs, so that the summary can report duplicates and overlap between splits.
		if n := len(m.Input.Features); n > 0 && s.Seen != nil && r.Err == nil {
			inputs = inputs[:0]
			for _, plane := range core.DataOf(r).Planes[:n] {
				inputs = append(inputs, plane...)
			}
			core.NotesOf(s.Seen).Inputs.Add(stats.Fingerprint(inputs))
		}
		return f(r)
	})
	c.quantiles = newQuantileQueue(c, c.queue.emit)
	if c.quantiles != nil {
		c.queue.emit = c.quantiles.add
	}
	return c.emitAll(kept)
}

// headerRemedy returns advice to set data.header to false if name is a default column name such as "c3", which suggests
// that the file has no header. Otherwise it returns "".
func headerRemedy(rows *tablefile.Rows, name string) string {
	for at := range rows.Names {
		if rows.Options.Header && rows.Separator() != "" && name == fmt.Sprint("c", at+1) {
			return "; if the first row is data rather than a header, use " + remedy.Set("data.header", false)
		}
	}
	return ""
}
