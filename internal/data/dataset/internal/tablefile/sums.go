package tablefile

import (
	"cmp"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/sums"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Searching for rows that are sums of other rows costs about as much as parsing, so it is limited to files small enough
// to be edited by hand. In a larger file, a sum is such an extreme value that it triggers the warning about dominant
// outliers.
const (
	maxSearchedBytes  = 32 << 20
	maxSearchedFields = 1 << 23
	// maxPlainFiles is the number of files after which the search for sums stops if it has found none. The remaining
	// files of the table are assumed to have none either.
	maxPlainFiles = 32
)

// These are the allowed values of Options.Totals, in addition to "".
const (
	KeepTotals = "keep"
	DropTotals = "drop"
)

// mayHaveSums reports whether the file should be searched for rows that are sums of other rows. Records to predict are
// not searched, because each of them must get a prediction. The history that is passed to a forecast is searched.
func (f *file) mayHaveSums() bool {
	o := f.Options
	return (o.Rules.SumsByArithmetic() || o.Totals == DropTotals) && o.Totals != KeepTotals && (!o.Unlabeled || o.Series) && f.Source.Size <= maxSearchedBytes &&
		slices.ContainsFunc(f.columns, func(c Column) bool { return c.isNumber })
}

// findSums returns the rows of the file that are sums of other rows. If the result is not cached, it reads the whole
// file, which also fills the parse cache for later passes. consumed is then true, and the caller must reopen the file.
// Read errors are ignored, because the later passes report them.
func (f *file) findSums() (found sums.Result, consumed bool) {
	var key string
	if f.cache != nil {
		key = f.cache.Key("sums", f.settings, f.Above, f.Options.Header, len(f.names))
		if entry := f.cache.Open(f.ctx, key, &found); entry != nil {
			entry.Close()
			return found, false
		}
	}
	s := sumScanner{sums.NewFinder(len(f.names)), make([]string, len(f.names)), make([]sums.Number, len(f.names)), make([]int, len(f.names))}
	var row readRow
	for err := f.read(&row); err != io.EOF; err = f.read(&row) {
		if err != nil && RowError(err) == nil {
			return sums.Result{}, true
		}
		f.records++
		if err == nil && !blank(row.fields) && !f.repeatsHeader(&row) {
			s.add(f.reads, &row)
		}
		if f.records*int64(len(f.names)) > maxSearchedFields {
			s.Finder = sums.NewFinder(0) // Discard the partial result, because the unread rows might contradict it.
			break
		}
	}
	found = s.Result()
	if f.cache != nil {
		if entry := f.cache.Create(key); entry != nil {
			entry.Commit(f.ctx, found)
		}
	}
	return found, true
}

// sumScanner parses the numbers in each row and passes them to a sums.Finder. It disregards the column types that the
// job declares.
type sumScanner struct {
	*sums.Finder
	fields []string
	values []sums.Number
	words  []int // for each column, the number of non-numeric fields seen minus the number of numeric ones
}

func (s *sumScanner) add(number int64, row *readRow) {
	clear(s.fields[copy(s.fields, row.fields):])
	for at, field := range s.fields {
		if d := row.cells.decimal(at); d != 0 {
			s.values[at] = sums.Number{d.Value(), d.Value()}
			s.words[at]--
			// A number such as 3.527 is ambiguous, so also record the value that it has if the point separates
			// thousands.
			if !new(cell.Numbers).TakeDecimal(d) {
				s.values[at][1] = math.Round(1000 * d.Value())
			}
			continue
		}
		s.fields[at] = strings.TrimSpace(field)
		s.values[at] = s.parse(at, row)
	}
	s.Add(number, row.line, s.fields, s.values)
}

// parse parses a field that was not already stored as a cell.Decimal. It stops trying once a column has turned out to
// hold mostly words.
func (s *sumScanner) parse(at int, row *readRow) sums.Number {
	const maxWords = 100
	field, none := s.fields[at], sums.Number{math.NaN(), math.NaN()}
	if s.words[at] > maxWords || cell.MissingNumber(field) {
		return none
	}
	v, ok := new(cell.Numbers).Take(row.cells.plain(at, field))
	n := sums.Number{v, v}
	if !ok && isNumber(field) {
		n[0], n[1] = cell.Meanings(field)
		// Meanings returns 0 for an interpretation that is impossible. In that case, use the other value for both.
		n, ok = sums.Number{cmp.Or(n[0], n[1]), cmp.Or(n[1], n[0])}, true
	}
	if !ok || !(math.Abs(n[0])+math.Abs(n[1]) <= math.MaxFloat32) {
		s.words[at]++
		return none
	}
	s.words[at]--
	return n
}

// setSums takes the rows that were found to be sums of other rows, arranges for them to be skipped, and adds a warning
// about that. If those rows look like real records, it keeps them and only warns.
func (f *file) setSums(found sums.Result) {
	n := len(found.Rows)
	if n == 0 || found.Column >= len(f.names) {
		return
	}
	var verdict cell.Verdict
	if f.Options.Totals != DropTotals {
		verdict = found.Check(f.Options.Rules)
	}
	switch column := f.names[found.Column]; {
	case verdict.Rejected:
		rows := "the row holds the sum"
		if n > 1 {
			rows = "this row and " + wording.Plural(n-1, "later one") + " hold sums"
		}
		f.note("category of sums", found.Line, "%s of the rows above in column %q; %s%s", rows, column, verdict.Doubt, f.Options.advice("; use "+remedy.Set("data.totals", "drop")+" if "+verdict.Unless))
		return
	case n == 1:
		f.note("sums", found.Line, "the row is left out as a total: its %q is the sum of other rows%s", column, f.Options.advice("; use "+remedy.Set("data.totals", "keep")+" if it is a record"))
	default:
		f.note("sums", found.Line, "this row and %s are left out as totals: their %q is the sum of other rows%s", wording.Plural(n-1, "later one"), column,
			f.Options.advice("; use "+remedy.Set("data.totals", "keep")+" if they are records"))
	}
	f.sums, f.footer = found.Rows, found.Footer
}

// isSum reports whether the most recently read row is a sum of other rows, or a remark that follows the last sum.
func (f *file) isSum() bool {
	if len(f.sums) > 0 && f.sums[0] == f.reads {
		f.sums = f.sums[1:]
		return true
	}
	return len(f.sums) == 0 && f.footer
}

// isOnlyTotal reports whether row, which is a sum of other rows, ends the file and is the only row labeled with a word
// such as "Total". Every version of the parsing rules skips such a row, whereas older versions keep other sums as
// records.
func (f *file) isOnlyTotal(row *readRow) bool {
	if f.hadTotal || len(f.names) < 2 {
		return false
	}
	f.hadTotal = totalField(row.fields) >= 0
	return f.hadTotal && len(f.sums) == 0 && f.footer
}
