package xlsx

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// These are Excel's limits on the size of a sheet.
const (
	maxRows    = 1 << 20
	maxColumns = 1 << 14
)

// Rows reads the rows of a sheet, from the first non-empty row to the last.
type Rows struct {
	// Uncalculated counts the formulas whose result the file does not store, or stores only as a placeholder.
	Uncalculated int

	book *Workbook
	s    *scanner
	done bool

	line      int      // line is the number of the row that Next returned last.
	ahead     []string // ahead holds the fields of the next non-empty row, which has been read in advance.
	aheadLine int
	held      bool
	fields    []string
	scratch   []byte

	// texts lists the columns whose cells are stored as text in the current row. aheadTexts does the same for the row
	// that was read in advance.
	texts, aheadTexts []int

	// These lists hold ranges of merged cells. The pending ranges start below the current row, and are sorted by their
	// top row. The active ranges cover the current row.
	pending, active []merge

	mu        sync.Mutex
	durations []int // durations lists the columns in which a duration has occurred so far. It is guarded by mu.
}

// merge is a range of merged cells that spans several rows. The value of its top left cell is repeated in the first
// column of each of those rows.
type merge struct {
	column, top, bottom int
	value               string
	text                bool
}

// Rows returns a reader for the rows of a sheet.
func (w *Workbook) Rows(sheet Sheet) (*Rows, error) {
	merges, err := w.merges(sheet)
	if err != nil {
		return nil, err
	}
	part, err := w.open(sheet.part, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	return &Rows{book: w, s: newScanner(part), pending: merges}, nil
}

// merges reads a sheet's merged ranges. This needs a separate pass, because the file lists them after the cells. The
// pass also verifies the sheet's zip checksum.
func (w *Workbook) merges(sheet Sheet) (all []merge, err error) {
	part, err := w.open(sheet.part, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	defer part.Close()
	s := newScanner(part)
	for s.err == nil { // Skip ahead to the first mention of a merged cell. That is much faster than scanning tag by tag.
		b, err := s.r.Peek(s.r.Size())
		if bytes.Contains(b, []byte("mergeCell")) || err != nil {
			break
		}
		_, s.err = s.r.Discard(len(b) - 64)
	}
	for s.next() && !s.ends("worksheet") {
		if !s.opens("mergeCell") {
			continue
		}
		from, to, _ := bytes.Cut(s.attribute("ref"), []byte(":"))
		column, top := position(from)
		if _, bottom := position(to); column >= 0 && bottom > top && len(all) < 4*maxRows {
			all = append(all, merge{column: column, top: top, bottom: bottom})
		}
	}
	if s.err == nil {
		_, s.err = io.Copy(io.Discard, s.r)
	}
	if s.err != nil {
		return nil, corrupt(s.err)
	}
	slices.SortStableFunc(all, func(a, b merge) int { return a.top - b.top })
	return all, nil
}

// position parses a cell reference such as B7 into a 0-based column and a 1-based row. The column is -1 if it is
// missing or out of range.
func position(ref []byte) (column, row int) {
	for ; len(ref) > 0 && 'A' <= ref[0] && ref[0] <= 'Z'; ref = ref[1:] {
		column = 26*column + int(ref[0]-'A') + 1
		if column > maxColumns {
			return -1, 0
		}
	}
	return column - 1, max(integer(ref), 0)
}

// integer parses a non-negative integer. It returns -1 for any other input.
func integer(b []byte) int {
	n, err := strconv.ParseUint(string(bytes.TrimSpace(b)), 10, 31)
	if err != nil {
		return -1
	}
	return int(n)
}

// Line returns the number of the most recent row, as Excel displays it.
func (r *Rows) Line() int { return r.line }

// Texts returns the columns whose cells are stored as text in the most recent row. The slice is reused for later rows.
func (r *Rows) Texts() []int { return r.texts }

// Durations returns the columns in which a duration has occurred so far. It is safe to call while another goroutine is
// reading rows.
func (r *Rows) Durations() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.durations
}

func (r *Rows) sawDuration(column int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.durations, column) {
		r.durations = append(r.durations, column)
	}
}

// Next returns the fields of the next row, without trailing empty cells, or io.EOF after the last row. The returned
// slice is reused for later rows.
func (r *Rows) Next() ([]string, error) {
	// Read ahead to the next non-empty row, so that empty rows at the end of the sheet are never returned.
	for !r.held {
		if r.done {
			return nil, io.EOF
		}
		if err := r.readRow(); err != nil {
			r.done = true
			return nil, corrupt(err)
		}
		r.held = len(r.ahead) > 0
	}
	r.line++
	// The first call skips any empty rows at the top of the sheet.
	if r.line == 1 {
		r.line = r.aheadLine
	}
	r.fields, r.texts = r.fields[:0], r.texts[:0]
	if r.line == r.aheadLine {
		r.fields, r.ahead, r.held = r.ahead, r.fields, false
		r.texts, r.aheadTexts = r.aheadTexts, r.texts
	}
	r.fillMerged()
	return r.fields, nil
}

func (r *Rows) fillMerged() {
	r.active = slices.DeleteFunc(r.active, func(m merge) bool { return m.bottom < r.line })
	for _, m := range r.active {
		r.fields = set(r.fields, m.column, m.value)
		if m.text {
			r.texts = append(r.texts, m.column)
		}
	}
	for ; len(r.pending) > 0 && r.pending[0].top <= r.line; r.pending = r.pending[1:] {
		if m := r.pending[0]; m.top == r.line && m.column < len(r.fields) && len(r.active) < maxColumns {
			m.value, m.text = r.fields[m.column], slices.Contains(r.texts, m.column)
			r.active = append(r.active, m)
		}
	}
}

// set stores a value in a column of a row, extending the row if necessary. It ignores an empty value.
func set(fields []string, column int, value string) []string {
	if value == "" {
		return fields
	}
	for len(fields) <= column {
		fields = append(fields, "")
	}
	fields[column] = value
	return fields
}

// readRow parses the sheet's next <row> element into the read-ahead buffer.
func (r *Rows) readRow() error {
	s := r.s
	r.ahead, r.aheadTexts = r.ahead[:0], r.aheadTexts[:0]
	for s.next() && !s.opens("row") {
		r.done = s.ends("sheetData") || s.ends("worksheet")
		if r.done {
			return nil
		}
	}
	// Row numbers are optional in the file, and default to the next row.
	line := r.aheadLine + 1
	if given := s.attribute("r"); given != nil {
		line = integer(given)
	}
	if s.err == nil && (line <= r.aheadLine || line > maxRows) {
		return fmt.Errorf("the row number %d is invalid after row %d", line, r.aheadLine)
	}
	r.aheadLine = line
	for column := -1; !s.ends("row") && s.next(); {
		if !s.opens("c") {
			continue
		}
		column++
		if s.attribute("r") != nil {
			column, _ = position(s.attribute("r"))
		}
		kind := s.attribute("t")
		text := string(kind) == "s" || string(kind) == "str" || string(kind) == "inlineStr"
		value, err := r.readCell(column)
		if column < 0 || column >= maxColumns {
			err = errors.New("a cell is outside the sheet")
		}
		if err != nil {
			return fmt.Errorf("row %d: %w", line, err)
		}
		r.ahead = set(r.ahead, column, value)
		if text && value != "" {
			r.aheadTexts = append(r.aheadTexts, column)
		}
	}
	return s.err
}

// readCell parses the cell whose opening tag was just read, and returns its value as text. For a formula without a
// stored result, it returns the formula itself, such as =A2*2.
func (r *Rows) readCell(column int) (string, error) {
	s := r.s
	var space [16]byte
	kind, style := append(space[:0], s.attribute("t")...), s.attribute("s")
	number := plainNumber
	if style != nil {
		if i := integer(style); 0 <= i && i < len(r.book.styles) {
			number = r.book.styles[i]
		}
	}
	value, inline, formula := r.scratch[:0], "", ""
	for !s.ends("c") && s.next() {
		switch {
		case s.opens("is"):
			inline = s.richText("is")
		case s.closing && s.ends("v"):
			value = append(value[:0], s.text...)
		case s.ends("f"):
			formula = "=" + unescape(s.text)
		}
	}
	r.scratch = value
	if formula != "" && string(kind) != "str" && inline == "" && (len(value) == 0 || r.book.stale && string(value) == "0") {
		r.Uncalculated++
	}
	switch {
	case string(kind) == "str", string(kind) == "e", string(kind) == "d":
		return unescape(value), nil
	case len(value) == 0:
		return cmp.Or(inline, formula), nil
	case string(kind) == "b":
		return string(cell.AppendBool(nil, value[0] == '1' || value[0] == 't')), nil
	case string(kind) == "s":
		if i := integer(value); 0 <= i && i < len(r.book.strings) {
			return r.book.strings[i], nil
		}
		return "", errors.New("a cell refers to a shared string that does not exist")
	}
	if number == duration && column >= 0 {
		r.sawDuration(column)
	}
	if number == duration && !r.book.rules.DurationsInSeconds() {
		number = plainNumber
	}
	return r.number(value, number), nil
}

// number formats the value of a numeric cell.
func (r *Rows) number(value []byte, kind numberKind) string {
	const lastDay = 2958465 // This is the serial number of 9999-12-31, Excel's last date.
	v, err := strconv.ParseFloat(string(value), 64)
	var space [40]byte
	switch {
	case err != nil:
		return unescape(value)
	case kind == plainNumber && integral(value):
		return string(value) // Keep the original digits, because an ID may be too long for a float64.
	case kind == duration:
		return string(cell.AppendFloat(space[:0], math.Round(v*86400e3)/1e3, 64))
	case kind == plainNumber || !(0 <= v && v <= lastDay):
		return string(cell.AppendFloat(space[:0], v, 64))
	}
	ms := int64(math.Round(v * 86400e3))
	switch {
	case v < 1 && (kind == clock || !r.book.date1904):
		return string(cell.AppendClock(space[:0], time.Duration(ms)*time.Millisecond))
	case r.book.date1904:
		ms += 1462 * 86400e3
	case v < 60: // Excel wrongly counts a February 29 in 1900, so the dates before it are off by one day.
		ms += 86400e3
	}
	return string(cell.AppendTime(space[:0], time.UnixMilli(ms-25569*86400e3)))
}

func integral(value []byte) bool { return len(bytes.TrimLeft(value, "-0123456789")) == 0 }
