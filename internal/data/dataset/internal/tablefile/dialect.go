package tablefile

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// layout detects the CSV dialect from the first bytes of a file, preferring the given dialect. It also returns the
// number of rows above the header. Any file other than the training file may have a header or quotes, even if the job
// declares that the training file has none.
func (f *file) layout(given textfile.Format, head []byte, wanted []shard.Column) (textfile.Format, int) {
	var candidates []textfile.Format
	for _, separator := range []rune{given.Separator, ',', ';', '\t', '|'} {
		candidates = append(candidates, textfile.Format{Separator: separator, Quotes: given.Quotes})
	}
	if !f.Options.Header && (f.isTraining || f.skips) {
		return f.headerless(candidates, head, wanted), 0
	}
	if f.Options.Sniff && len(wanted) == 0 {
		return f.sniff(candidates, head)
	}
	all := slices.Clone(candidates)
	if !given.Quotes && !f.isTraining {
		for _, c := range candidates {
			all = append(all, textfile.Format{Separator: c.Separator, Quotes: true})
		}
	}
	// Choose the first dialect under which some row contains the names of all wanted columns.
	for _, try := range all {
		above, names := findHeader(headRows(head, try), wanted)
		if names == nil || !f.Options.Header && above > 0 {
			continue
		}
		f.setHeader(true)
		if try.Separator == ',' && len(names) == 1 && !f.isTraining && f.Options.Numeric(wanted[0].Name) && decimalCommaLine.Match(head) {
			// The file's only column has decimal commas. Switch to a separator that does not split them.
			try.Separator = '\t'
		}
		return try, above
	}
	if !f.Options.Header {
		return f.headerless(candidates, head, wanted), 0
	}
	if f.Options.Sniff {
		return f.sniff(candidates, head)
	}
	if f.isTraining {
		return firstThatSplits(candidates, head), 0
	}
	return given, 0
}

// firstThatSplits returns the first dialect under which the first row has several fields, or else the first dialect. A
// file that lacks a wanted column is read with it, so that the error lists the file's real columns.
func firstThatSplits(candidates []textfile.Format, head []byte) textfile.Format {
	for _, try := range candidates {
		if first, err := headRows(head, try).Next(); err == nil && len(first) > 1 {
			return try
		}
	}
	return candidates[0]
}

// decimalCommaLine matches a line that consists of a single number with a decimal comma.
var decimalCommaLine = regexp.MustCompile(`(?m)^[-+]?[\d.]+,\d+\r?$`)

// findHeader searches the first rows for the header. It returns the number of rows above the header, and the column
// names, which are nil if there is no header.
//
// The header is the first row that contains all wanted columns and has more non-blank fields than any row above it. If
// several columns are wanted, it is enough to have as many non-blank fields as those rows.
func findHeader(rows fieldReader, wanted []shard.Column) (above int, names []string) {
	longest := 0
	for above := range maxTitleRows {
		fields, err := rows.Next()
		if err != nil {
			break
		}
		n := filled(fields)
		if (n > longest || n == longest && len(wanted) > 1) && hasAll(fields, wanted) {
			return above, fields
		}
		longest = max(longest, n)
	}
	return 0, nil
}

// filled counts the fields that are not blank.
func filled(fields []string) (n int) {
	for _, f := range fields {
		if strings.TrimSpace(f) != "" {
			n++
		}
	}
	return n
}

// headerless chooses the dialect of a file that has no header. It picks the candidate under which the fewest rows
// contradict the column types.
//
// For unlabeled records, which may omit the target column, a tie goes to the dialect with more columns. A dialect that
// reads each whole line as one text never contradicts anything. It is therefore penalized, so that it loses to a
// dialect that fits most rows.
func (f *file) headerless(candidates []textfile.Format, head []byte, wanted []shard.Column) textfile.Format {
	best, minBad, maxColumns := candidates[0], maxTitleRows+1, 0
	for _, try := range candidates {
		first, err := headRows(head, try).Next()
		if err != nil || !f.fitsColumnCount(len(first), wanted) {
			continue
		}
		names := f.Options.namesOf(len(first), f.Options.givenNames(len(first)))
		bad, all := f.badRows(headRows(head, try), names)
		if len(names) == 1 && f.readsOneText() {
			bad += (all - 1) / 2
		}
		if bad < minBad || bad == minBad && f.Options.Unlabeled && len(names) > maxColumns {
			best, minBad, maxColumns = try, bad, len(names)
		}
	}
	if maxColumns == 1 && f.readsOneText() {
		f.noteSeparator(firstRows(head, best))
	}
	return best
}

// readsOneText reports whether each line may consist of a single text. That is the case for unlabeled records if the
// model's only input is not numeric.
func (f *file) readsOneText() bool {
	names := f.Options.givenNames(1)
	return len(names) == 1 && len(f.Options.Names) > 1 && !f.Options.Numeric(names[0])
}

// noteSeparator warns if rows that are read as a single field appear to contain several. It warns if every row contains
// a tab, semicolon or bar, which are rare in ordinary text. For a comma or colon, or if there is only one row, each row
// must also begin or end with a plausible target value.
func (f *file) noteSeparator(rows [][]string) {
	o := f.Options
	first, last := o.Names[0], o.Names[len(o.Names)-1]
	for _, sign := range []string{"\t", ";", "|", ",", ":"} {
		plain := func(row []string) bool {
			parts := strings.Split(row[0], sign)
			labelled := o.isTarget(first) && o.plausible(first, parts[0]) || o.isTarget(last) && o.plausible(last, strings.TrimSpace(parts[len(parts)-1]))
			return filled(row) > 0 && (len(parts) == 1 || !labelled && (len(rows) == 1 || sign == "," || sign == ":"))
		}
		if len(rows) > 0 && !slices.ContainsFunc(rows, plain) {
			f.note("separator", 0, "each line is read whole as the column %q, although every line contains %q; if that is the separator, remove all columns but %[1]q from the file, or add a header line",
				o.givenNames(1)[0], sign)
			return
		}
	}
}

// badRows checks the first few rows against the given columns. It returns how many rows cannot be records with those
// columns, and how many rows it checked.
func (f *file) badRows(rows *textfile.Rows, names []string) (bad, all int) {
	for ; all < maxTitleRows; all++ {
		fields, err := rows.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return bad + 1, all + 1
		}
		fits := len(fields) == len(names)
		for i := 0; fits && i < len(names); i++ {
			fits = f.Options.plausible(names[i], strings.TrimSpace(fields[i]))
		}
		if !fits && filled(fields) > 0 {
			bad++
		}
	}
	return bad, all
}

// plausible reports whether field could be a value of the named column.
func (o *Options) plausible(name, field string) bool {
	if o.noNumber(field) || slices.Contains(o.MissingWords, field) {
		return true
	}
	if o.Numeric(name) {
		_, err := new(cell.Numbers).Read(field)
		return !errors.Is(err, cell.ErrNotNumber)
	}
	for _, c := range o.Trained {
		if c.Name == name && len(c.Categories) > 0 {
			return slices.Contains(c.Categories, field) || slices.Contains(c.Categories, cell.Canonical(field))
		}
	}
	return true
}

// fitsColumnCount reports whether a headerless file with the given number of columns could be the expected table.
func (f *file) fitsColumnCount(columns int, wanted []shard.Column) bool {
	if len(f.Options.Names) > 0 {
		return columns == len(f.Options.givenNames(columns))
	}
	names := f.Options.namesOf(columns, nil)
	return (columns > 1 || f.Options.Series) && !slices.ContainsFunc(wanted, func(want shard.Column) bool { return !slices.Contains(names, want.Name) })
}

// givenNames returns the column names that the job specifies for a headerless file with the given number of columns. It
// omits the targets if the file holds unlabeled records and is short by exactly that many columns.
func (o *Options) givenNames(columns int) []string {
	if o.Unlabeled && len(o.Names) == columns+len(o.Targets) {
		return slices.DeleteFunc(slices.Clone(o.Names), o.isTarget)
	}
	return o.Names
}
