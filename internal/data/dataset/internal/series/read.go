package series

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Series) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	withFit := *o
	withFit.CSV, o = tables.WithFit(o.CSV, m), &withFit
	s, _, err := o.resampled(ctx, e, s, m)
	if err != nil {
		return err
	}
	order, err := o.order(ctx, e, s, o.wanted(s, m), &m.Fit)
	if err != nil {
		return err
	}
	own, err := o.readPoints(ctx, e, s, m, order)
	if err != nil {
		return err
	}
	defer own.Close()
	earlier, err := o.readEarlier(ctx, e, s, m, order)
	for _, p := range earlier {
		defer p.Close()
	}
	if err != nil {
		return err
	}
	w, err := o.newWindows(own.encoder, m, order.Clock(), f)
	if err != nil {
		return err
	}
	if s.Path == datafile.NewRecords {
		w.pending = periodWarnings(s)
	}
	for run := range order.Runs() {
		w.begin(order.Series[run[0].Series], order.Keys[run[0].Series])
		for _, p := range slices.Backward(earlier) {
			if err := p.addTo(w, p.runs[w.name]); err != nil {
				return err
			}
		}
		if err := own.addTo(w, run); err != nil {
			return err
		}
		if err := w.end(len(order.Series) > 1); err != nil {
			return err
		}
	}
	return w.conclude(s)
}

// wanted returns the columns that the file of a split must have.
func (o *Series) wanted(s core.Split, m *shard.Manifest) []shard.Column {
	wanted := tables.TrainedColumns(Table(o, s.Unlabelled), m)
	for _, name := range slices.Concat(o.Time, o.By) {
		if columnIndex(wanted, name) < 0 {
			wanted = append(wanted, shard.Column{Name: name, Decimal: cell.NoDecimals})
		}
	}
	return wanted
}

// readEarlier reads the history that the first windows of a split need from the job's other files, such as the end of
// the training file for a test file. It returns one entry per file, latest file first. The caller must close the
// entries, even if there is an error.
func (o *Series) readEarlier(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, later *timeaxis.Order) (all []*points, err error) {
	if len(o.Time) == 0 || m.Fit.Forecast == nil {
		return nil, nil
	}
	starts := map[string]float64{}
	for run := range later.Runs() {
		starts[later.Series[run[0].Series]] = run[0].At
	}
	for _, from := range slices.Backward(s.Earlier) {
		from.Part, from.Keep = partition.Part{Skip: from.Files.Skip, Take: from.Files.Take}, s.Keep
		from.Fitted = from.Files.Path == s.Earlier[0].Files.Path
		if from, _, err = o.resampled(ctx, e, from, m); err != nil {
			return all, err
		}
		order, err := o.order(ctx, e, from, o.wanted(from, m), &m.Fit)
		if err != nil {
			return all, err
		}
		order.Precede(starts, o.context(&m.Fit))
		p, err := o.readPoints(ctx, e, from, m, order)
		if err != nil {
			return all, err
		}
		all, p.runs = append(all, p), map[string][]timeaxis.Point{}
		for run := range order.Runs() {
			p.runs[order.Series[run[0].Series]] = run
		}
	}
	return all, nil
}

// points holds the encoded time steps of the series in one file, for random access. It contains the rows that a
// timeaxis.Order selects.
type points struct {
	*recordstore.Table // The table stores each row's encoded inputs, and its targets as float64.
	encoder            *tables.RowEncoder
	rows               *partition.RowSet // rows is the set of the file's row numbers that are stored.
	notes              map[int64]rowNotes
	kept               [][]string
	files              []string // files lists the files of a multi-file table. For a single file it has one entry, "".
	// runs maps each series to its time steps. It is set only if the file precedes the split being read and supplies
	// history for that split's first windows.
	runs map[string][]timeaxis.Point
}

// rowNotes records the problems of a row: missing inputs, an error and warnings.
type rowNotes struct {
	lost     []int       // lost holds the indexes of the inputs whose values are missing.
	bad      *core.Error // bad is the row's error. Only rows for prediction are kept despite an error.
	warnings []core.Warning
}

// readPoints reads and encodes the rows that the given Order lists.
func (o *Series) readPoints(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, order *timeaxis.Order) (*points, error) {
	table := Table(o, s.Unlabelled)
	p := &points{rows: order.Rows(everyPoint), notes: map[int64]rowNotes{}, files: order.Files}
	s.Part = partition.Part{Rows: p.rows}
	rows, err := tables.OpenRows(ctx, table, e, s, "encoding", o.wanted(s, m))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if p.encoder, err = tables.NewRowEncoder(table, rows, m); err != nil {
		return nil, err
	}
	p.encoder.Observe(s.Seen)
	r := pointReader{points: p, opts: o,
		context: order.Rows(func(p *timeaxis.Point) bool { return p.Context }), future: order.Rows(func(p *timeaxis.Point) bool { return p.Future })}
	if r.other, err = tables.NewRowEncoder(table, rows, m); err != nil {
		return nil, err
	}
	if r.keep, err = rows.Find(s.Keep); err != nil {
		return nil, err
	}
	row := &shard.Manifest{Planes: []shard.Plane{{Type: shard.F32, Count: len(p.encoder.Planes[0]) / 4}, {Type: shard.U8, Count: 8 * len(tables.TargetNames(&o.CSV))}}}
	p.Table, err = (&recordstore.Store{Limit: e.Limit}).Fill(rows.Source.Name, row, r.read)
	if err == nil && s.Seen != nil {
		p.encoder.Describe(s.Seen)
		core.NotesOf(s.Seen).Warnings = append(core.NotesOf(s.Seen).Warnings, o.warnings(ctx, e, s, rows, order)...)
	}
	return p, err
}

// pointReader encodes rows in file order, and stores them in points.
type pointReader struct {
	*points
	opts            *Series
	context, future *partition.RowSet
	// other encodes the rows that must not count in the split's statistics: the history before the split, and the
	// future rows that have no target yet.
	other *tables.RowEncoder
	keep  []int
}

func (r *pointReader) read(put func(planes ...[]byte) error) error {
	rows := r.encoder.Rows
	var targets []byte
	for n := int64(0); ; n++ {
		err := rows.Next()
		if err == io.EOF {
			return nil
		}
		c, future := r.encoder, r.future.Has(rows.Number)
		if future || r.context.Has(rows.Number) {
			c = r.other
		}
		row := r.opts.emptyTargets()
		if err == nil {
			row, err = r.opts.encodeRow(c, future)
		}
		row.bad, _ = core.OfRow(err)
		if err != nil && (row.bad == nil || !c.Unlabelled()) {
			return err
		}
		if c == r.other && !future {
			row.warnings = nil
		}
		if row.bad != nil || len(row.lost)+len(row.warnings) > 0 {
			r.notes[n] = row.rowNotes
		}
		if len(r.keep) > 0 {
			r.kept = append(r.kept, rows.Take(r.keep))
		}
		targets = targets[:0]
		for _, y := range row.y {
			targets = binary.LittleEndian.AppendUint64(targets, math.Float64bits(y))
		}
		if err := put(c.Planes[0], targets); err != nil {
			return err
		}
	}
}

// emptyTargets returns a row whose targets are missing.
func (o *Series) emptyTargets() *seriesRow {
	return &seriesRow{y: slices.Repeat([]float64{math.NaN()}, max(len(o.Targets), 1))}
}

// encodeRow encodes the current row of the encoder c, and returns the row's targets and problems. For a future row,
// which has no targets yet, it encodes only the columns whose values are known in advance.
func (o *Series) encodeRow(c *tables.RowEncoder, future bool) (*seriesRow, error) {
	row := o.emptyTargets()
	c.RowWarnings = nil
	for i := range c.Inputs {
		col := &c.Inputs[i]
		missing := c.Rows.Missing(col.At, c.Rows.Field(col.At))
		if missing {
			row.lost = append(row.lost, i)
		}
		if future && !missing && slices.Contains(o.Known, col.Name) {
			if err := c.EncodeInput(col); err != nil {
				return row, err
			}
		}
	}
	var err error
	if !future {
		if _, err = c.EncodeRow(); err == nil {
			err = o.readTargets(c, row.y)
		}
	}
	if err == nil {
		c.WarnOfDurations()
		row.warnings = c.RowWarnings
	}
	return row, err
}

// readTargets sets y to the targets of the row that has just been encoded. Each target is a number or a class index.
func (o *Series) readTargets(c *tables.RowEncoder, y []float64) error {
	for i, name := range tables.TargetNames(&o.CSV) {
		at := slices.Index(c.Rows.Names, name)
		switch {
		case tables.ColumnType(&o.CSV, name) == core.ColNumber:
			if _, err := appendNumbers(y[:i], c.Rows, []int{at}); err != nil {
				return err
			}
		case !c.Unlabelled() && !c.Rows.Missing(at, c.Rows.Field(at)):
			y[i] = float64(binary.LittleEndian.Uint32(c.Planes[1]))
		}
	}
	return nil
}

// appendNumbers parses the given fields of the current row as numbers, and appends them to dst. A missing value becomes
// NaN.
func appendNumbers(dst []float64, rows *tablefile.Rows, fields []int) (_ []float64, err error) {
	for _, at := range fields {
		v := math.NaN()
		if field := rows.Field(at); !rows.Missing(at, field) {
			if v, err = rows.Parse(at, field); err != nil {
				return nil, err
			}
		}
		dst = append(dst, v)
	}
	return dst, nil
}

// addTo passes consecutive points of one series to the window builder. It fills gaps in time with rows of missing
// values.
func (p *points) addTo(w *windows, run []timeaxis.Point) error {
	for i := range run {
		point := &run[i]
		n := p.rows.Rank(point.Row)
		x, err := p.Columns[0].View(make([]byte, p.Columns[0].Stride), n, 1)
		y, errY := p.Columns[1].View(make([]byte, p.Columns[1].Stride), n, 1)
		if err := errors.Join(err, errY); err != nil {
			return err
		}
		row := &seriesRow{rowNotes: p.notes[n], x: slices.Clone(x), at: point.Instant(), number: point.Row, file: p.files[point.File], line: point.Line,
			real: true, context: point.Context, future: point.Future}
		for ; len(y) > 0; y = y[8:] {
			row.y = append(row.y, math.Float64frombits(binary.LittleEndian.Uint64(y)))
		}
		if len(w.opts.Time) == 0 {
			row.at = timeaxis.Unknown()
		}
		if len(p.kept) > 0 {
			row.kept = p.kept[n]
		}
		if i > 0 {
			err = w.addGap(int(point.Steps)-1, row)
		}
		if err == nil {
			err = w.add(row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
