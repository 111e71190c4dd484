package dataset

import "fmt"

// window passes over the points of series, and makes a record of each run that is long
// enough. Points in time that have no row are rows of missing values.
type window struct {
	*points
	opts    *Series
	order   *order
	horizon int // 0 for new records: the last window is that of the newest rows
	f       func(*Record) error

	width         int        // bytes of a coded row
	past          []byte     // coded rows, from the one before the window to the newest
	numbers       []int64    // of these rows in the file
	fields        [][]string // the kept fields of these rows
	newest        []place    // of the window's last row and those after it
	seen          int        // rows of the series
	spoilt        int        // the last of them that no record may contain, counted from 1; or 0
	why           *Error     // what is wrong with it, for new records
	record        Record
	pending       []Warning // of the rows since the last record
	made, dropped int64     // records, and windows that missing values spoil
}

// place holds what is known of a row besides its inputs.
type place struct {
	line   int
	real   bool // the row is in the file
	kept   []string
	spoilt int // as window.spoilt was
	why    *Error
	target []byte // nil if it is missing
	known  []byte // the last target up to this row, or nil
}

// windows calls f with the records of the series.
func (o *Series) windows(t *order, p *points, f func(*Record) error) error {
	w := &window{points: p, opts: o, order: t, horizon: max(o.Horizon, 1), width: len(p.coder.planes[0]), f: f}
	if p.coder.opts.unlabelled {
		w.horizon = 0
	}
	rows := o.Window + w.horizon
	w.past, w.numbers, w.newest = make([]byte, (1+rows)*w.width), make([]int64, rows), make([]place, 1+w.horizon)
	w.fields = make([][]string, rows)
	for i := range t.points {
		now := &t.points[i]
		if now.steps == 0 {
			w.seen, w.spoilt = 0, 0
			clear(w.newest)
		}
		for range min(int(now.steps)-1, rows) {
			w.skip(now)
		}
		if err := w.add(now); err != nil {
			return err
		}
		if last := i+1 == len(t.points) || t.points[i+1].steps == 0; last && w.horizon == 0 && w.seen < o.Window {
			if err := w.tooShort(now); err != nil {
				return err
			}
		}
	}
	if seen := p.coder.seen; seen != nil && w.dropped > 0 {
		seen.warnings = append(seen.warnings, Warning{Field: "data.missing", File: seen.File,
			Message: fmt.Sprintf("%d of %d windows are left out as they lack a value; fill in the missing values", w.dropped, w.dropped+w.made)})
	}
	if w.made == 0 && w.horizon > 0 {
		return p.coder.rows.src.bad("makes no records for this set: window %d and horizon %d need %s in succession; give more rows, or a shorter window",
			o.Window, w.horizon, plural(rows, "row"))
	}
	return nil
}

// tooShort reports that a series has no window to predict from.
func (w *window) tooShort(last *point) error {
	which := ""
	if len(w.order.series) > 1 {
		which = fmt.Sprintf("series %q ", w.order.series[last.series])
	}
	w.record.Number, w.record.Line, w.record.Kept = last.row, last.line, w.newest[0].kept
	w.record.Err = w.coder.rows.src.badLine(last.line, "%shas %s, but a record is a window of %d", which, plural(w.seen, "row"), w.opts.Window)
	return w.f(&w.record)
}

// shift makes room for a row and returns it, with the row before it in the series or nil.
func (w *window) shift(number int64) (row, before []byte) {
	copy(w.past, w.past[w.width:])
	copy(w.numbers, w.numbers[1:])
	w.numbers[len(w.numbers)-1] = number
	copy(w.fields, w.fields[1:])
	w.fields[len(w.fields)-1] = nil
	copy(w.newest, w.newest[1:])
	w.seen++
	newest := len(w.past) - w.width
	if w.seen > 1 {
		before = w.past[newest-w.width : newest]
	}
	return w.past[newest:], before
}

// skip adds a point in time that has no row; next is the row after it.
func (w *window) skip(next *point) {
	row, before := w.shift(next.row)
	switch missing := w.coder.opts.Missing; {
	case missing == "last" && before != nil:
		copy(row, before)
	case missing == "error" || missing == "drop":
		w.spoilt = w.seen
		w.why = w.coder.rows.src.badLine(next.line, "%s missing before %s; fill in what the window needs",
			are(int(next.steps)-1, "point in time", "points in time"), w.order.times.Write(next.at))
	default:
		w.coder.empty(row)
	}
	last := len(w.newest) - 1
	w.newest[last] = place{spoilt: w.spoilt, why: w.why, known: w.known()}
}

// known returns the last target before the newest row.
func (w *window) known() []byte {
	if n := len(w.newest); n > 1 {
		return w.newest[n-2].known
	}
	return nil
}

// add adds a row, and gives f the record that it completes.
func (w *window) add(p *point) error {
	n := w.rows.rank(p.row)
	x, target, err := w.at(n)
	if err != nil {
		return err
	}
	row, before := w.shift(p.row)
	copy(row, x)
	w.pending = append(w.pending, w.warnings[n]...)
	lost := w.lost[n]
	if w.bad[n] != nil || len(lost) > 0 && w.coder.opts.Missing == "drop" {
		w.spoilt, w.why = w.seen, w.bad[n]
	}
	if len(lost) > 0 && w.coder.opts.Missing == "last" && before != nil {
		w.coder.refill(row, before, lost)
	}
	now := place{line: p.line, real: true, spoilt: w.spoilt, why: w.why, known: w.known()}
	if target != nil && !w.coder.lostTarget(lost) {
		now.target = append([]byte(nil), target...)
		now.known = now.target
	}
	if len(w.kept) > 0 {
		now.kept = w.kept[n]
		w.fields[len(w.fields)-1] = now.kept
	}
	w.newest[len(w.newest)-1] = now
	if w.seen < len(w.numbers) {
		return nil
	}
	return w.emit()
}

// emit gives f the record that ends horizon rows before the newest, if there is one.
func (w *window) emit() error {
	last := &w.newest[0]
	now := &w.newest[w.horizon]
	spoilt := last.spoilt > w.seen-len(w.numbers)
	if !last.real || w.horizon > 0 && (spoilt || now.target == nil) {
		w.dropped++
		return nil
	}
	w.made++
	r := &w.record
	*r = Record{Number: w.numbers[0], Line: last.line, Kept: last.kept, planes: append(r.planes[:0], w.past[w.width:(1+w.opts.Window)*w.width])}
	r.Warnings, w.pending = w.pending, nil
	r.window = w.fields[:w.opts.Window]
	if spoilt {
		r.Err = last.why
	}
	if w.horizon > 0 {
		r.planes = append(r.planes, now.target)
		r.naive = last.known
	}
	return w.f(r)
}
