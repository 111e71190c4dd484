package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// point is a row of a series.
type point struct {
	row    int64 // number in the file
	line   int
	series int32
	// steps are the points in time from the row before it: 1 without a gap, and 0 if the
	// row is the first of its series.
	steps int32
	read  textfile.Time
	at    float64 // the time
}

// order holds the order of the rows of a split.
type order struct {
	points []point  // series after series, each in the order of time
	series []string // their names
	times  textfile.Times
	fit    *shard.Time // nil without a column of time
	back   int         // the line of the first row that is earlier than the one before it, or 0
	same   []int       // the lines of the first two rows of one time, or nil
	gaps   int         // how many neighbours are more than a step apart
	gap    *point      // after the first of them
}

// order puts the rows of a split in order. fitted is what the training set has, or nil.
func (o *Series) order(ctx context.Context, e *env, s split, wanted []shard.Column, fitted *shard.Time) (*order, error) {
	t, rows, err := o.readOrder(ctx, e, s, wanted)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if len(o.Time) > 0 {
		if err := t.settle(o, rows.src, fitted); err != nil {
			return nil, err
		}
		t.sort(o, fitted)
		if err := t.check(rows); err != nil {
			return nil, err
		}
	}
	found := len(t.points)
	if t.split(s.part); len(t.points) == 0 && found > 0 {
		return nil, rows.src.bad("has no rows for this set; check skip, take and fraction")
	}
	return t, nil
}

// readOrder reads the columns that order the rows. The rows must be closed if there is no
// error.
func (o *Series) readOrder(ctx context.Context, e *env, s split, wanted []shard.Column) (*order, *csvRows, error) {
	rows, err := o.table(s.unlabelled).rows(ctx, e, s, wanted)
	if err != nil {
		return nil, nil, err
	}
	rows.part = part{skip: s.part.skip, take: s.part.take}
	t := &order{}
	if err := t.read(o, rows); err != nil {
		return nil, nil, errors.Join(err, rows.Close())
	}
	return t, rows, nil
}

// read reads all rows and puts those of a series together.
func (t *order) read(o *Series, rows *csvRows) error {
	time, err := rows.findFor("data.time", o.Time)
	if err != nil {
		return err
	}
	by, err := rows.findFor("data.by", o.By)
	if err != nil {
		return err
	}
	known := map[string]int32{}
	for {
		err := rows.next()
		if err == io.EOF {
			break
		}
		p := point{row: rows.number, line: rows.line, steps: 1}
		if row, _ := ofRow(err); row != nil && rows.opts.unlabelled && len(time)+len(by) == 0 {
			t.points = append(t.points, p) // its windows get the error
			continue
		}
		if err != nil {
			return err
		}
		name := rows.join(by)
		series, ok := known[name]
		if !ok {
			series = int32(len(known))
			known[name], t.series = series, append(t.series, name)
		}
		if p.series = series; len(time) > 0 {
			if p.read, err = t.times.Read(rows.join(time)); err != nil {
				return rows.src.badLine(rows.line, "column %q: %q %v; %s", strings.Join(o.Time, " "), clip(rows.join(time)), err, remedyOfTime(err))
			}
		}
		t.points = append(t.points, p)
	}
	slices.SortStableFunc(t.points, func(a, b point) int { return cmp.Compare(a.series, b.series) })
	return nil
}

func remedyOfTime(err error) string {
	switch {
	case errors.Is(err, textfile.ErrNoDate):
		return "name the column of the date too, say time: [date, time]"
	case errors.Is(err, textfile.ErrCentury):
		return "write years with four digits"
	case errors.Is(err, textfile.ErrMixedTimes):
		return "write all in one way, say as 2024-01-31"
	}
	return "correct it, say to 2024-01-31 or 2024-01-31 13:45, or remove the row"
}

// findFor returns where the columns are that a field of the job names.
func (r *csvRows) findFor(path string, names []string) ([]int, error) {
	at := make([]int, len(names))
	for i, name := range names {
		if at[i] = slices.Index(r.names, name); at[i] < 0 {
			return nil, &Error{Path: path, Msg: fmt.Sprintf("%s has no column %q%s; its columns are %s",
				r.src.name, name, suggest.DidYouMean(name, r.names), strings.Join(r.names, ", "))}
		}
	}
	return at, nil
}

// join returns some fields of the row with spaces between them.
func (r *csvRows) join(at []int) string {
	if len(at) == 1 {
		return r.field(at[0])
	}
	fields := make([]string, len(at))
	for i, n := range at {
		fields[i] = r.field(n)
	}
	return strings.Join(fields, " ")
}

// split keeps the points of a part: a fraction takes the last ones of each series.
func (t *order) split(p part) {
	p.skip, p.take = 0, 0
	var kept []point
	for begin := 0; begin < len(t.points); {
		end := begin
		for end < len(t.points) && t.points[end].series == t.points[begin].series {
			end++
		}
		lo, hi := p.cut(int64(end - begin))
		if run := t.points[begin:end][lo:hi]; len(run) > 0 {
			run[0].steps = 0
			kept = append(kept, run...)
		}
		begin = end
	}
	t.points = kept
}

// part returns the part of a file that the points are.
func (t *order) part() part {
	set := &rowSet{}
	for _, p := range t.points {
		set.add(p.row)
	}
	set.count()
	return part{rows: set}
}

// rowSet is a set of rows by their numbers.
type rowSet struct {
	words  []uint64
	before []int64 // how many are in the words before each
}

func (s *rowSet) add(row int64) {
	for int64(len(s.words)) <= row/64 {
		s.words = append(s.words, 0)
	}
	s.words[row/64] |= 1 << (row % 64)
}

func (s *rowSet) has(row int64) bool {
	return row/64 < int64(len(s.words)) && s.words[row/64]&(1<<(row%64)) != 0
}

// count makes rank ready. No row may be added after it.
func (s *rowSet) count() {
	n := int64(0)
	for _, word := range s.words {
		s.before = append(s.before, n)
		n += int64(bits.OnesCount64(word))
	}
}

// rank returns how many rows of the set are before one of it.
func (s *rowSet) rank(row int64) int64 {
	return s.before[row/64] + int64(bits.OnesCount64(s.words[row/64]&(1<<(row%64)-1)))
}
