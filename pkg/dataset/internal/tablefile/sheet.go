package tablefile

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/xlsx"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sheetRows reads a sheet whose first rows are buffered.
type sheetRows struct {
	name  string
	rows  *xlsx.Rows
	head  [][]string // padded to one width
	lines []int
	texts [][]int // the columns of each row of head whose cells are stored as text
	line  int
	// grouped marks the columns in which 3.000 is 3000 if it is stored as text.
	grouped []bool
}

func openSheet(book *xlsx.Workbook, sheet xlsx.Sheet) (*sheetRows, error) {
	rows, err := book.Rows(sheet)
	if err != nil {
		return nil, err
	}
	s, width := &sheetRows{name: sheet.Name, rows: rows}, 0
	for len(s.head) < sniffRows {
		fields, err := rows.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
		if filled(fields) > 0 || len(s.head) >= maxTitleRows || len(s.head) > 0 && filled(s.head[len(s.head)-1]) > 0 {
			s.head, s.lines = append(s.head, slices.Clone(fields)), append(s.lines, rows.Line())
			s.texts, width = append(s.texts, slices.Clone(rows.Texts())), max(width, len(fields))
		}
	}
	for i, row := range s.head {
		s.head[i] = append(row, make([]string, width-len(row))...)
	}
	return s, nil
}

func (s *sheetRows) Next() (fields []string, err error) {
	if len(s.head) > 0 {
		fields, s.line = s.head[0], s.lines[0]
		s.ungroup(fields, s.texts[0])
		s.skip(1)
		return fields, nil
	}
	if fields, err = s.rows.Next(); err == nil {
		s.ungroup(fields, s.rows.Texts())
	}
	s.line = s.rows.Line()
	return fields, err
}

// skip drops n rows of head.
func (s *sheetRows) skip(n int) { s.head, s.lines, s.texts = s.head[n:], s.lines[n:], s.texts[n:] }

// pointGrouped matches an integer with points between its thousands, and its unit.
var pointGrouped = regexp.MustCompile(`^[^\d.,]*[1-9]\d{0,2}(\.\d{3})+[^\d.,]*$`)

// ungroup removes the thousands separators from the text cells of grouped columns, so that every
// point that is left in a number without a comma is a decimal point.
func (s *sheetRows) ungroup(fields []string, texts []int) {
	for _, at := range texts {
		if at < min(len(s.grouped), len(fields)) && s.grouped[at] && pointGrouped.MatchString(fields[at]) && isNumber(strings.TrimSpace(fields[at])) {
			fields[at] = strings.ReplaceAll(fields[at], ".", "")
		}
	}
}

// replay gives rows that are in memory.
type replay struct{ rows [][]string }

func (p *replay) Next() (fields []string, err error) {
	if len(p.rows) == 0 {
		return nil, io.EOF
	}
	fields, p.rows = p.rows[0], p.rows[1:]
	return fields, nil
}

// header returns the number of rows above the row that has all wanted columns, or -1.
func (s *sheetRows) header(wanted []shard.Column) int {
	if above, names := findHeader(&replay{s.head}, wanted); names != nil && len(wanted) > 0 {
		return above
	}
	return -1
}

// usualFilled returns how many cells most rows fill.
func (s *sheetRows) usualFilled() int {
	var counts []int
	for _, row := range s.head {
		if n := filled(row); n > 0 {
			counts = append(counts, n)
		}
	}
	if slices.Sort(counts); len(counts) == 0 {
		return 0
	}
	return counts[len(counts)*3/4]
}

// guessHeader returns the number of rows above the first that fills most columns. Of two rows of
// names above the numbers it takes the lower, if that is fuller: the upper one groups columns.
func (s *sheetRows) guessHeader() int {
	usual := s.usualFilled()
	above := slices.IndexFunc(s.head, func(row []string) bool { return 2*filled(row) >= usual && filled(row) >= min(usual, 2) })
	if above < 0 || above >= maxTitleRows {
		return 0
	}
	if rows := s.head[above:]; len(rows) > 2 && filled(rows[1]) > filled(rows[0]) && !slices.ContainsFunc(rows[1], isNumber) && slices.ContainsFunc(rows[2], isNumber) {
		above++
	}
	return above
}

// soleHeader returns the number of rows above a header that only names the last column, as pandas writes one column
// and its index, or -1. Such a row looks like a title, and is one if the guessed header has one of the names.
func (s *sheetRows) soleHeader(names []string) int {
	guessed := s.guessHeader()
	if guessed == 0 || slices.ContainsFunc(names, func(name string) bool { return findColumn(s.head[guessed], name) >= 0 }) {
		return -1
	}
	return slices.IndexFunc(s.head[:guessed], func(row []string) bool { return filled(row) == 1 && slices.Contains(names, row[len(row)-1]) })
}

func (f *file) beginWorkbook(data io.ReaderAt, size int64, wanted []shard.Column) error {
	book, err := xlsx.Open(data, size, f.Options.Rules)
	if err != nil {
		return f.fileError(err)
	}
	s, err := f.chooseSheet(book, wanted)
	if err != nil {
		return err
	}
	f.sheet, f.Reader = s, &typedRows{fieldReader: s, stream: &f.stream, line: func() int { return s.line }}
	f.durations = func() []int { return f.facts().Durations }
	above := s.header(wanted)
	if above < 0 {
		above = s.soleHeader(f.Options.SoleColumns)
		f.HasSoleColumn = above >= 0
	}
	switch {
	case !f.Options.Header && (f.fitted || f.skips || above < 0):
	case above >= 0:
		f.setHeader(true)
		f.Above = above
	default:
		if f.Above = s.guessHeader(); f.Options.Sniff && len(s.head) > f.Above+1 && isRecord(s.head[f.Above], s.head[f.Above+1:]) {
			f.setHeader(false)
		}
	}
	s.skip(f.Above)
	f.lastLine = f.Above // the other lines above the header are empty
	early, texts := &replay{s.head}, s.texts
	if err := f.header(false); err != nil {
		return err
	}
	for n := len(f.names); f.Options.Header && n > 0 && f.names[n-1] == ""; n-- {
		f.names = f.names[:n-1]
	}
	f.makeTypedColumns(wanted)
	f.settleTextNumbers(early.rows, texts)
	f.findRemarks(early, wanted)
	return nil
}

// settleTextNumbers decides what 1,125 and 3.000 mean in a cell of text, if the first rows have such
// cells that are not ambiguous, and all agree.
func (f *file) settleTextNumbers(head [][]string, texts [][]int) {
	signs := map[string]bool{}
	for i, row := range head {
		for _, at := range texts[i] {
			var n cell.Numbers
			if at >= len(f.columns) || !f.columns[at].isNumber {
				continue
			}
			if _, err := n.Read(strings.TrimSpace(row[at])); err == nil && n.Certain() {
				signs[n.Decimal()] = true
			}
		}
	}
	if len(signs) != 1 {
		return
	}
	sign := "."
	if signs[","] {
		sign = ","
	}
	for at := range f.columns {
		c := &f.columns[at]
		c.decimal = cmp.Or(c.decimal, sign)
		f.sheet.grouped = append(f.sheet.grouped, c.isNumber && sign == "," && c.decimal == ",")
	}
	if len(f.ahead) > 0 { // the first record of a sheet without a header
		f.sheet.ungroup(f.ahead[0].fields, texts[0])
	}
}

// chooseSheet opens the sheet that the job names, or the one that is named like the split. Otherwise
// it takes the first that is visible and has the wanted columns, or else the first that holds a table.
func (f *file) chooseSheet(book *xlsx.Workbook, wanted []shard.Column) (*sheetRows, error) {
	var names []string
	for _, s := range book.Sheets {
		names = append(names, s.Name)
	}
	candidates := slices.DeleteFunc(slices.Clone(book.Sheets), func(s xlsx.Sheet) bool { return s.Hidden })
	split := strings.TrimPrefix(f.Source.Field, "data.")
	named, own := findColumn(names, f.Options.Sheet), findColumn(names, split)
	if f.fitted {
		own = findColumn(names, "train")
	}
	switch {
	case own >= 0 && f.Source.Field != datafile.NewRecords && (!f.fitted || f.Options.Sheet == ""):
		candidates = book.Sheets[own : own+1]
	case named >= 0:
		candidates = book.Sheets[named : named+1]
	case f.Options.Sheet != "" && (f.fitted || len(candidates) > 1):
		return nil, &datafile.Error{Path: "data.sheet", File: f.Source.Name, Msg: "has no sheet \"" + f.Options.Sheet + "\"; its sheets are " + wording.ClipList(names)}
	case len(candidates) == 0:
		candidates = book.Sheets
	}
	var best *sheetRows
	bestRank := -1
	for _, sheet := range candidates {
		s, err := openSheet(book, sheet)
		if err != nil {
			return nil, f.fileError(err)
		}
		rank := min(s.usualFilled(), 2, len(s.head)) // 2 is a table
		found := s.header(wanted) >= 0 && len(s.head) > 1
		if found || rank > bestRank {
			best, bestRank = s, rank
		}
		if found || rank == 2 && len(wanted) == 0 {
			break
		}
	}
	if len(candidates) > 1 {
		f.note("sheet", 0, "sheet %q is read; use %s to read another of %s",
			best.name, remedy.Set("data.sheet", remedy.Verbatim("NAME")), wording.ClipList(names))
	}
	return best, nil
}
