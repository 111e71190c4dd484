package timeaxis

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// These are the aggregation functions for the values of a column within a period. All of them skip missing values.
const (
	Sum   = "sum"
	Count = "count"
	Mean  = "mean"
	Min   = "min"
	Max   = "max"
	Last  = "last"
)

// Resampling holds the options for aggregating a series' rows into one row per period, like resample in pandas.
type Resampling struct {
	Options
	// Combine returns the aggregation function of a column, such as Sum, or "" if the column is not read.
	Combine func(column string) string
	// Zeros creates rows for empty periods, up to the table's last period. In such a row, sums and counts are 0, and
	// other values are missing. If Unconfirmed is true, the job did not ask for these rows explicitly, and gets a
	// warning about them.
	Zeros, Unconfirmed bool
	// CommonStart makes every series begin at the table's first period, instead of at the series' own first row.
	CommonStart bool
	// Known is true if some inputs are known in advance, and are supplied by future rows without targets. An incomplete
	// last period is then kept as such a row.
	Known bool
}

// bucket holds the rows of a series in one period.
type bucket struct {
	series int32
	index  int64 // index is the index of the period.
	line   int   // line is the line number of the bucket's last row.
	future bool  // future is true if none of the bucket's rows has a target value.
	values []combined
}

// combined accumulates the values of one column within one period of a series.
type combined struct {
	n int
	// number is the running sum, minimum or maximum. For the aggregation Last, it is the time of the latest value,
	// which the field text holds.
	number float64
	text   string
}

// resampler aggregates rows by period. It stores one bucket for each period in which a series has rows. Rows for empty
// periods are not stored, but generated on each pass.
type resampler struct {
	Resampling
	order       *Order
	buckets     []bucket // buckets is sorted by series and then by period.
	first, last int64    // first and last are the indexes of the first and last complete periods that have targets.
	columns     []int    // columns holds the indexes of the columns that are read.
	how         []string // how holds the aggregation function of each entry in columns.
	table       tablefile.Derived
}

// Resample returns a table with one row per series and period. The caller must have called [Order.Read] and
// [Order.Settle], and cannot use the Order afterwards. The row reader must be positioned at the beginning of the table.
func (t *Order) Resample(o Resampling, rows *tablefile.Rows) (*tablefile.Derived, error) {
	r := &resampler{Resampling: o, order: t, table: tablefile.Derived{From: rows}}
	r.table.Pass = r.pass
	if message := t.Doubt(); message != "" {
		r.note("%s", message)
	}
	for at, name := range rows.Names {
		if how := o.Combine(name); how != "" && name != "" && !rows.Columns[at].Remarks {
			r.columns, r.how = append(r.columns, at), append(r.how, how)
		}
	}
	if err := r.findRange(rows.Source); err != nil {
		return nil, err
	}
	r.makeBuckets()
	if err := r.read(rows); err != nil {
		return nil, err
	}
	r.trim()
	t.Points = nil
	return &r.table, r.countZeros(rows.Source)
}

func (r *resampler) note(format string, args ...any) {
	r.table.Notes = append(r.table.Notes, tablefile.Note{File: r.table.From.Source.Name, Message: fmt.Sprintf(format, args...)})
}

// label formats the start time of the period with the given index.
func (r *resampler) label(index int64) string {
	if r.Period == Step {
		return strconv.FormatInt(index, 10)
	}
	return r.order.Times.Write(r.Period.start(index))
}

// findRange checks that the times are compatible with the period, and sets r.first and r.last to the first and last
// complete periods.
func (r *resampler) findRange(src *datafile.File) error {
	t := r.order
	refuse := func(format string, args ...any) error {
		return &datafile.Error{Path: "data.period", File: src.Name, Msg: fmt.Sprintf(format, args...)}
	}
	var times []float64
	for i := range t.Points {
		p := &t.Points[i]
		p.At = Instant{t.Times.Value(p.Parsed), p.Parsed.Zone}.Local()
		switch {
		case r.Period != Step && !t.Times.Dates():
			return refuse("the period is %s, but the times are numbers; write them as dates, or train with "+remedy.Set("data.period", "step")+" if they number the periods", r.Period)
		case r.Period == Step && (t.Times.Dates() || !isWhole(p.At)):
			return refuse("the period is step, but the time %s is not a whole number; for dates, train with a period such as day", t.Times.Write(p.At))
		case !p.Future:
			times = append(times, p.At)
		}
	}
	all := r.Period.extents(times)
	if len(all) == 0 {
		r.first, r.last = math.MinInt64, math.MinInt64
		return nil
	}
	if n := spacing(all); n > 0 {
		return refuse("the rows are %d %ss apart, but the period is one %[2]s; provide rows for every %[2]s (a row with 0 if there is no data), or train with a longer period", n, r.Period)
	}
	head, tail := all[0], all[len(all)-1]
	r.first, r.last = head.index, tail.index
	late, early := r.Period.incomplete(all)
	if late {
		r.first++
		r.note("the first %s is left out as incomplete: its rows begin at %s; if it is complete, add a row for its start", r.Period, t.Times.Write(head.first))
	}
	if early {
		r.last--
		r.note("the last %s is left out as incomplete: its rows end at %s; if it is complete, add a row for its end", r.Period, t.Times.Write(tail.last))
	}
	// A very long stretch without any rows suggests a wrong date, so warn before it is filled with zeros.
	for i := 1; i < len(all) && r.Zeros; i++ {
		if a, b := all[i-1].index, all[i].index; len(all) > 20 && b-a > 30 && 4*(b-a) > tail.index-head.index {
			r.note("there are no rows from %s to %s, so these periods count as 0; check that the times around this gap are correct", r.label(a+1), r.label(b-1))
		}
	}
	return nil
}

// isWhole reports whether a number is an integer that a float64 holds exactly.
func isWhole(v float64) bool { return v == math.Trunc(v) && math.Abs(v) < 1e15 }

func compareBuckets(a, b bucket) int {
	return cmp.Or(cmp.Compare(a.series, b.series), cmp.Compare(a.index, b.index))
}

// makeBuckets creates an empty bucket for each series and period that has rows. It leaves the points in file order, so
// that they can be matched with the rows as those are read.
func (r *resampler) makeBuckets() {
	points := r.order.Points
	slices.SortFunc(points, func(a, b Point) int { return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(a.At, b.At)) })
	for _, p := range points {
		b := bucket{series: p.Series, index: r.Period.Index(p.At), future: true}
		if n := len(r.buckets); n == 0 || compareBuckets(r.buckets[n-1], b) != 0 {
			b.values = make([]combined, len(r.columns))
			r.buckets = append(r.buckets, b)
		}
	}
	slices.SortFunc(points, func(a, b Point) int { return cmp.Compare(a.Row, b.Row) })
}

// read adds the rows to their buckets.
func (r *resampler) read(rows *tablefile.Rows) error {
	for _, p := range r.order.Points {
		if err := rows.Next(); err == io.EOF {
			return rows.Source.Errorf("the file changed while it was being read; try again")
		} else if err != nil {
			return err
		}
		i, _ := slices.BinarySearchFunc(r.buckets, bucket{series: p.Series, index: r.Period.Index(p.At)}, compareBuckets)
		b := &r.buckets[i]
		b.future = b.future && p.Future
		// Record the line only for a single file. With several files, a line number without its file would be
		// misleading.
		if len(r.order.Files) == 1 {
			b.line = p.Line
		}
		for c, at := range r.columns {
			if err := b.values[c].add(r.how[c], rows, at, p.At); err != nil {
				return err
			}
		}
	}
	if err := rows.Next(); err != io.EOF {
		return err
	}
	return nil
}

// add accumulates one cell of the current row. Its arguments are the aggregation function, such as Sum, the row reader,
// the cell's column index and the row's time.
func (c *combined) add(how string, rows *tablefile.Rows, at int, time float64) (err error) {
	field := rows.Field(at)
	if rows.Missing(at, field) {
		return nil
	}
	v := 1.0
	if how != Count && rows.Options.Numeric(rows.Names[at]) {
		if v, err = rows.Parse(at, field); err != nil {
			return err
		}
		if how == Last {
			field = strconv.FormatFloat(v, 'g', -1, 64)
		}
	}
	c.n++
	switch {
	case how == Last:
		if c.n == 1 || time >= c.number {
			c.number, c.text = time, strings.Clone(field)
		}
	case how == Min && c.n > 1:
		c.number = min(c.number, v)
	case how == Max && c.n > 1:
		c.number = max(c.number, v)
	default:
		c.number += v
	}
	return nil
}

// field formats the aggregated value as a table cell. It returns "" if there were no values.
func (c combined) field(how string) string {
	if c.n == 0 || how == Last {
		return c.text
	}
	if how == Mean {
		c.number /= float64(c.n)
	}
	return strconv.FormatFloat(c.number, 'g', -1, 64)
}

// trim discards an incomplete last period. If inputs are known in advance, it clears only the period's targets, so that
// the period becomes a future row. The bucket of an incomplete first period stays, because it shows that its series has
// begun.
func (r *resampler) trim() {
	for i := range r.buckets {
		b := &r.buckets[i]
		switch {
		case b.index < r.first || b.future || b.index <= r.last:
		case r.Known:
			for c, at := range r.columns {
				if slices.Contains(r.Targets, r.table.From.Names[at]) {
					b.values[c] = combined{}
				}
			}
		default:
			b.values = nil
		}
	}
}

// zerosAround returns the range [first, end) of periods that are output together with r.buckets[i], which holds a
// series' rows in one period. The range covers that period, and the empty periods before it that are filled with zeros.
// For the last bucket of a series, it also covers the empty periods after it.
func (r *resampler) zerosAround(i int) (first, end int64) {
	b := r.buckets[i]
	first, end = b.index, b.index+1
	if !r.Zeros {
		return first, end
	}
	if i > 0 && r.buckets[i-1].series == b.series {
		first = max(r.buckets[i-1].index+1, r.first)
	} else if r.CommonStart && !b.future {
		first = r.first
	}
	// Zeros continue after the last bucket of a series, unless that bucket is a future row. If no inputs are known in
	// advance, a final row without a target does not count as a future row.
	ends := b.future && (r.Known || b.index < r.first)
	if (i+1 == len(r.buckets) || r.buckets[i+1].series != b.series) && !ends {
		end = max(end, r.last+1)
	}
	return min(first, b.index), end
}

// These constants limit the number of empty periods that are filled with zeros. The limit is minZeros plus zerosPerRow
// for each period that has rows, but at most maxZeros.
const (
	minZeros    = 100_000
	zerosPerRow = 1000
	maxZeros    = 50_000_000
)

// countZeros counts the empty periods that are filled with zeros. It returns an error if there are far too many, and
// adds a warning if the job has not confirmed that they mean zero.
func (r *resampler) countZeros(src *datafile.File) error {
	var zeros, others float64
	for i, b := range r.buckets {
		if first, end := r.zerosAround(i); first <= r.last {
			zeros += float64(min(b.index, r.last+1) - first + end - b.index - 1)
		}
		if r.first <= b.index && b.index <= r.last {
			others++
		}
	}
	if zeros > min(minZeros+float64(zerosPerRow*others), maxZeros) {
		return &datafile.Error{Path: "data.period", File: src.Name, Msg: fmt.Sprintf(
			"the time series is almost empty: %.0f %ss from %s to %s have no row, and only %.0f have one. Check that the first and last "+
				"times are correct, or train with a longer period or fewer series",
			zeros, r.Period, r.label(r.first), r.label(r.last), others)}
	}
	if zeros > 0 && r.Unconfirmed {
		r.note("%.0f of %.0f %ss have no row and count as 0; confirm that with %s, or use %s if their values are unknown",
			zeros, zeros+others, r.Period, remedy.Set("data.gaps", "zero"), remedy.Set("data.gaps", "missing"))
	}
	return nil
}

// pass implements tablefile.Derived.Pass.
func (r *resampler) pass() func() ([]string, int, error) {
	names := r.table.From.Names
	fields, i, index, end := make([]string, len(names)), -1, int64(0), int64(0)
	return func() ([]string, int, error) {
		for ; ; index++ {
			if index == end {
				if i+1 == len(r.buckets) {
					return nil, 0, io.EOF
				}
				i++
				index, end = r.zerosAround(i)
			}
			b := &r.buckets[i]
			// The periods between the table's end and a future row are unknown and not zero, so skip them.
			if index != b.index && index > r.last {
				index = b.index
			}
			if index >= r.first && (index != b.index || b.values != nil) {
				r.write(fields, b, index)
				index++
				return fields, b.line, nil
			}
		}
	}
}

// write stores one output row in fields. The row belongs to the bucket's series, and to the period with the given
// index. That is either the bucket's own period or an empty one.
func (r *resampler) write(fields []string, b *bucket, index int64) {
	clear(fields)
	for c, at := range r.columns {
		if how := r.how[c]; index == b.index {
			fields[at] = b.values[c].field(how)
		} else if how == Sum || how == Count {
			fields[at] = "0"
		}
	}
	names := r.table.From.Names
	for k, name := range r.By {
		fields[slices.Index(names, name)] = r.order.Keys[b.series][k]
	}
	fields[slices.Index(names, r.Time[0])] = r.label(index)
}
