package tablefile

import (
	"cmp"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/sums"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// The search for sums costs about as much as parsing, so it is for files of a size that people edit. In a
// larger one, a sum is so large that it gets the warning of a dominant value.
const (
	maxSearchedBytes  = 32 << 20
	maxSearchedFields = 1 << 23
	// maxPlainFiles is the number of files without sums after which the rest of a table is taken to have none.
	maxPlainFiles = 32
)

// The values of Options.Totals, besides "".
const (
	KeepTotals = "keep"
	DropTotals = "drop"
)

// mayHaveSums reports whether the file is searched for sums. New records are not, as each gets its
// prediction; but the history of a forecast is.
func (f *file) mayHaveSums() bool {
	o := f.Options
	return (o.Rules.SumsByArithmetic() || o.Totals == DropTotals) && o.Totals != KeepTotals && (!o.Unlabeled || o.Series) && f.Source.Size <= maxSearchedBytes &&
		slices.ContainsFunc(f.columns, func(c Column) bool { return c.isNumber })
}

// findSums returns the sums of the file. Unless the cache has them, it reads all rows, which also
// parses them for the passes, and reports that the file must be opened again. Errors are left to those passes.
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
		if f.records++; err == nil && !blank(row.fields) && !f.repeatsHeader(&row) {
			s.add(f.reads, &row)
		}
		if f.records*int64(len(f.names)) > maxSearchedFields {
			s.Finder = sums.NewFinder(0) // the rest might refute what it has found
			break
		}
	}
	if found = s.Result(); f.cache != nil {
		if entry := f.cache.Create(key); entry != nil {
			entry.Commit(f.ctx, found)
		}
	}
	return found, true
}

// sumScanner reads the numbers of rows for a sums.Finder, whatever types a job gives their columns.
type sumScanner struct {
	*sums.Finder
	fields []string
	values []sums.Number
	words  []int // for each column, how many more words than numbers it had
}

func (s *sumScanner) add(number int64, row *readRow) {
	clear(s.fields[copy(s.fields, row.fields):])
	for at, field := range s.fields {
		if d := row.cells.decimal(at); d != 0 {
			s.values[at] = sums.Number{d.Value(), d.Value()}
			if s.words[at]--; !new(cell.Numbers).TakeDecimal(d) { // as 3.527
				s.values[at][1] = math.Round(1000 * d.Value())
			}
			continue
		}
		s.fields[at] = strings.TrimSpace(field)
		s.values[at] = s.parse(at, row)
	}
	s.Add(number, row.line, s.fields, s.values)
}

// parse reads a field that is not packed. It gives up on a column of words.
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
		n, ok = sums.Number{cmp.Or(n[0], n[1]), cmp.Or(n[1], n[0])}, true // a certain notation has one meaning
	}
	if !ok || !(math.Abs(n[0])+math.Abs(n[1]) <= math.MaxFloat32) {
		s.words[at]++
		return none
	}
	s.words[at]--
	return n
}

// setSums makes the file pass over its sums, and says so.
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

// isSum reports whether the row that was read last is a sum, or a remark below the last one.
func (f *file) isSum() bool {
	if len(f.sums) > 0 && f.sums[0] == f.reads {
		f.sums = f.sums[1:]
		return true
	}
	return len(f.sums) == 0 && f.footer
}

// isOnlyTotal reports whether a sum ends the file and alone has a word such as Total. All rules leave that out.
func (f *file) isOnlyTotal(row *readRow) bool {
	if f.hadTotal || len(f.names) < 2 {
		return false
	}
	f.hadTotal = totalField(row.fields) >= 0
	return f.hadTotal && len(f.sums) == 0 && f.footer
}
