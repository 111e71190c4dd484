package tablefile

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/xlsx"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sheetRows reads the rows of an Excel sheet. It buffers the first rows so that the header can be detected.
type sheetRows struct {
	name  string
	rows  *xlsx.Rows
	head  [][]string // the buffered first rows, padded to the same width
	lines []int
	texts [][]int // for each row of head, the columns whose cells are stored as text
	line  int
	// grouped marks the columns in which a point in a text cell separates thousands, so that "3.000" means 3000.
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

// skip discards the first n buffered rows.
func (s *sheetRows) skip(n int) { s.head, s.lines, s.texts = s.head[n:], s.lines[n:], s.texts[n:] }

// pointGrouped matches an integer that uses points as thousands separators and may have a unit, such as "1.250.000 €".
var pointGrouped = regexp.MustCompile(`^[^\d.,]*[1-9]\d{0,2}(\.\d{3})+[^\d.,]*$`)

// ungroup removes the points from text cells such as "3.000" in the columns where a point separates thousands.
// Afterwards, a point in a number without a comma is always a decimal point.
func (s *sheetRows) ungroup(fields []string, texts []int) {
	for _, at := range texts {
		if at < min(len(s.grouped), len(fields)) && s.grouped[at] && pointGrouped.MatchString(fields[at]) && isNumber(strings.TrimSpace(fields[at])) {
			fields[at] = strings.ReplaceAll(fields[at], ".", "")
		}
	}
}

// replay is a fieldReader that returns rows from memory.
type replay struct{ rows [][]string }

func (p *replay) Next() (fields []string, err error) {
	if len(p.rows) == 0 {
		return nil, io.EOF
	}
	fields, p.rows = p.rows[0], p.rows[1:]
	return fields, nil
}

// header returns the index of the row that contains all wanted column names, or -1 if there is none.
func (s *sheetRows) header(wanted []shard.Column) int {
	if above, names := findHeader(&replay{s.head}, wanted); names != nil && len(wanted) > 0 {
		return above
	}
	return -1
}

// usualFilled returns the typical number of non-blank cells in a row, taken as the 75th percentile of the buffered
// rows.
func (s *sheetRows) usualFilled() int {
	var counts []int
	for _, row := range s.head {
		if n := filled(row); n > 0 {
			counts = append(counts, n)
		}
	}
	slices.Sort(counts)
	if len(counts) == 0 {
		return 0
	}
	return counts[len(counts)*3/4]
}

// guessHeader returns the index of the likely header, which is the first row that fills at least half of the columns.
// If two rows of names precede the numbers and the second row is fuller, it picks the second, because the first then
// only labels groups of columns.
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

// soleHeader looks for a header that has only one name, which is in the last column and is among the given names.
// pandas writes such a header for a single column and its index. It returns the row's index, or -1.
//
// Such a row looks like a title. It is treated as a title if the row that guessHeader picks also contains one of the
// given names.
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
	case !f.Options.Header && (f.isTraining || f.skips || above < 0):
	case above >= 0:
		f.setHeader(true)
		f.Above = above
	default:
		f.Above = s.guessHeader()
		if f.Options.Sniff && len(s.head) > f.Above+1 && isRecord(s.head[f.Above], s.head[f.Above+1:]) {
			f.setHeader(false)
		}
	}
	s.skip(f.Above)
	// Keep the skipped title rows from being counted as empty lines. Any other lines above the header are empty.
	f.lastLine = f.Above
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

// settleTextNumbers chooses the decimal separator for ambiguous numbers such as "1,125" and "3.000" in cells that are
// stored as text. It does so only if the first rows contain unambiguous numbers stored as text, and all of those use
// the same separator.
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
	if len(f.ahead) > 0 { // In a sheet without a header, the first record has already been read, so convert it now.
		f.sheet.ungroup(f.ahead[0].fields, texts[0])
	}
}

// chooseSheet opens the sheet that the job specifies, or the sheet that is named after the split. Otherwise it picks
// the first visible sheet that has the wanted columns, or failing that, the first sheet that contains a table.
func (f *file) chooseSheet(book *xlsx.Workbook, wanted []shard.Column) (*sheetRows, error) {
	var names []string
	for _, s := range book.Sheets {
		names = append(names, s.Name)
	}
	candidates := slices.DeleteFunc(slices.Clone(book.Sheets), func(s xlsx.Sheet) bool { return s.Hidden })
	split := strings.TrimPrefix(f.Source.Field, "data.")
	named, own := findColumn(names, f.Options.Sheet), findColumn(names, split)
	if f.isTraining {
		own = findColumn(names, "train")
	}
	switch {
	case own >= 0 && f.Source.Field != datafile.NewRecords && (!f.isTraining || f.Options.Sheet == ""):
		candidates = book.Sheets[own : own+1]
	case named >= 0:
		candidates = book.Sheets[named : named+1]
	case f.Options.Sheet != "" && (f.isTraining || len(candidates) > 1):
		return nil, &datafile.Error{Path: "data.sheet", File: f.Source.Name, Msg: "the workbook has no sheet \"" + f.Options.Sheet + "\"; its sheets are " + wording.ClipList(names)}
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
		// The highest rank, 2, means that the sheet has enough rows and columns to be a table.
		rank := min(s.usualFilled(), 2, len(s.head))
		found := s.header(wanted) >= 0 && len(s.head) > 1
		if found || rank > bestRank {
			best, bestRank = s, rank
		}
		if found || rank == 2 && len(wanted) == 0 {
			break
		}
	}
	if len(candidates) > 1 {
		f.note("sheet", 0, "sheet %q is read; use %s to read a different one. The sheets are %s",
			best.name, remedy.Set("data.sheet", remedy.Verbatim("NAME")), wording.ClipList(names))
	}
	return best, nil
}
