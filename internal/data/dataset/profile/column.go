package profile

import (
	"errors"
	"math"
	"runtime"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/leak"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

const (
	maxValues     = 1024 // the number of distinct values that a column keeps
	maxValueBytes = 512  // the length to which each kept value is truncated
	// If a column's invalid fields have at most maxStrays distinct values, they are taken to be markers such as "n/a",
	// and more of them are tolerated.
	maxStrays = 5
	// patience is how far a column's invalid fields may outnumber its valid ones before the profiler stops parsing the
	// column as numbers or as dates.
	patience = 200
	// briefValues is the number of distinct values that are kept for the middle columns of a very wide table. It is
	// lower than maxValues to save memory: each such column takes 4 KB instead of 70 KB. When those columns are parsed
	// as dates, it also replaces the constant patience as the limit on invalid fields.
	briefValues = 32
)

// column holds the statistics of a column.
type column struct {
	// The embedded collector gathers the column's next batch of fields. The method summarize must not use it, because
	// Profiler.Add modifies it concurrently.
	*collector
	name     string
	target   bool
	capacity int // capacity is the maximum number of distinct values that the column keeps. It is a power of two.

	batch batch

	present, missing int64
	empty            int64 // how many of the missing fields are empty
	markers          int64 // how many of the present fields are markers that mean missing in a numeric column
	values           []value
	words            []word
	// index is a hash table with open addressing that finds one of the column's distinct values by its fingerprint. An
	// entry is the value's position in c.values plus 1, or 0 for an empty slot.
	index []uint16
	// indexed is a Bloom filter with one bit for each fingerprint in the hash table c.index. It avoids the table lookup
	// for most values that are not in the table.
	indexed  []uint64
	distinct stats.Distinct

	numbers   stats.Accumulator
	order     order
	dates     dates
	notDates  strays
	vectors   cell.Vectors
	notVector string // describes the first field that is not a vector like the preceding ones

	top   []topField // the fields of the table's first rows
	doubt string     // the warning to show if the column's type is ambiguous, or ""
}

// reserve allocates the index of the column's distinct values. If brief is true, it uses the lower limit briefValues.
func (c *column) reserve(brief bool) {
	c.capacity, c.distinct.Small = maxValues, brief
	if brief {
		c.capacity = briefValues
	}
	c.index, c.indexed = make([]uint16, 2*c.capacity), make([]uint64, c.capacity/4)
}

// value is one distinct value of a column, with its fingerprint and its number of occurrences.
type value struct {
	fingerprint uint64
	count       int64
	// text is either the value as a packed number, or the index of its string in column.words (see isPacked).
	text cell.Decimal
}

// isPacked reports whether d holds a number that is packed into its 64 bits, as opposed to an index into a slice of
// strings. Packed numbers have the highest bit set.
func isPacked(d cell.Decimal) bool { return int64(d) < 0 }

// word is a distinct value that is stored as a string because it is not a packed number.
type word struct {
	text     string // at most maxValueBytes of the value
	marker   bool
	cutWords int32 // the number of words that text has lost by being truncated
}

// text returns v as it is written in the file.
func (c *column) text(v value) string {
	if isPacked(v.text) {
		return v.text.String()
	}
	return c.words[v.text].text
}

// isMarker reports whether v is a marker such as "?", which stands for a missing value in a numeric column.
func (c *column) isMarker(v value) bool { return !isPacked(v.text) && c.words[v.text].marker }

// strays counts the fields that cannot be parsed as some type, and keeps the first few distinct ones as examples.
type strays struct {
	count    int64
	examples []string
}

func (s *strays) add(field string) {
	s.count++
	if len(s.examples) <= maxStrays && !slices.Contains(s.examples, wording.Clip(field)) {
		s.examples = append(s.examples, strings.Clone(wording.Clip(field)))
	}
}

// few reports whether the invalid fields are rare enough to accept the type, given the number of valid fields. Up to 5%
// of the fields may be invalid, or up to a third if they have only a few distinct values.
func (s *strays) few(valid int64) bool {
	all := valid + s.count
	return valid > 0 && (20*s.count <= all || len(s.examples) <= maxStrays && 3*s.count <= all)
}

// summarize adds the column's current batch of fields to its statistics, given the number of the batch's first row. It
// writes only to its own column, so that all columns can be summarized in parallel.
func (c *column) summarize(row int64) {
	runtime.KeepAlive(c.distinct.Load())
	c.keepTop()
	for i, d := range c.batch.fields {
		// Fast path for the common case of a plain number, which avoids building an entry.
		if isPacked(d) && !c.triesDates() {
			v := d.Value()
			c.numbers.AddNumber(v, row+int64(i))
			c.order.add(v)
			if fingerprint := numberFingerprint(v); c.count(fingerprint) {
				c.values = append(c.values, value{fingerprint, 1, d})
			}
			continue
		}
		e := c.batch.entry(i)
		switch e.kind {
		case missingEntry:
			c.missing++
			if e.field == "" {
				c.empty++
			}
			continue
		case markerEntry:
			c.markers++
		case numberEntry, codeEntry:
			c.numbers.AddNumber(e.number, row+int64(i))
			c.order.add(e.number)
		}
		if e.kind != markerEntry {
			c.seeVector(e.field, row+int64(i))
		}
		if e.kind != markerEntry && c.triesDates() {
			if field := e.text(); !c.dates.add(field) {
				c.notDates.add(field)
			}
		}
		if fingerprint := e.sampled().Print; c.count(fingerprint) {
			c.values = append(c.values, value{fingerprint, 1, c.keep(&e)})
		}
	}
}

// triesDates reports whether the column could still turn out to hold dates. Once too many fields have failed to parse,
// the profiler stops trying.
func (c *column) triesDates() bool {
	return c.notDates.count <= c.dates.count+int64(min(patience, c.capacity))
}

// isCode reports whether a field of digits is more likely a code than a number. That is the case if it has a leading
// zero, has more digits than a float64 can hold, or is an international phone number.
func isCode(field string) bool {
	if len(field) < 2 || field[0] != '0' && len(field) <= 15 && (field[0] != '+' || len(field) <= 10) {
		return false
	}
	for i := range len(field) {
		if field[i]-'0' > 9 && (i > 0 || field[i] != '+') {
			return false
		}
	}
	return true
}

// count records one occurrence of the value with the given fingerprint. It returns true if the value is new and should
// be kept. The caller must then append it to c.values.
func (c *column) count(fingerprint uint64) (add bool) {
	c.present++
	filter, bit := &c.indexed[fingerprint/64&uint64(len(c.indexed)-1)], uint64(1)<<(fingerprint%64)
	if *filter&bit == 0 && len(c.values) == c.capacity {
		c.distinct.Add(fingerprint)
		return false
	}
	mask := uint64(len(c.index) - 1)
	slot := fingerprint >> 16 & mask
	for ; c.index[slot] != 0; slot = (slot + 1) & mask {
		if v := &c.values[c.index[slot]-1]; v.fingerprint == fingerprint {
			// The value has been seen before. Pass only its first repeat to the sketch of distinct values, because
			// further repeats would not change the sketch.
			v.count++
			if v.count == 2 {
				c.distinct.Add(fingerprint)
			}
			return false
		}
	}
	c.distinct.Add(fingerprint)
	if len(c.values) == c.capacity {
		return false
	}
	c.index[slot], *filter = uint16(len(c.values)+1), *filter|bit
	if len(c.values) == c.capacity/4 {
		c.values = slices.Grow(c.values, c.capacity-len(c.values))
	}
	return true
}

// keep stores a new distinct value, and returns the result for the field value.text. For a packed number that is the
// number itself. Any other field is appended to c.words, and keep returns its index there.
func (c *column) keep(e *entry) cell.Decimal {
	if e.packed != 0 {
		return e.packed
	}
	kept := strings.Clone(strings.ToValidUTF8(e.field[:min(len(e.field), maxValueBytes)], ""))
	w := word{text: kept, marker: e.kind == markerEntry}
	if len(e.field) > maxValueBytes {
		w.cutWords = int32(words(e.field) - words(kept))
	}
	c.words = append(c.words, w)
	return cell.Decimal(len(c.words) - 1)
}

// numberFingerprint returns the fingerprint of a number. It depends only on the value, so "1.0" and "1" have the same
// fingerprint.
func numberFingerprint(v float64) uint64 { return stats.FingerprintWord(math.Float64bits(v + 0)) }

// sampled returns the entry's fingerprint and numeric value, in the form that the leak checks use.
func (e *entry) sampled() leak.Cell {
	switch e.kind {
	case missingEntry:
		return leak.Missing()
	case numberEntry:
		return leak.Cell{Print: numberFingerprint(e.number), Number: e.number}
	case codeEntry:
		return leak.Cell{Print: stats.Fingerprint(cell.Visible(e.field)), Number: e.number}
	}
	return leak.Cell{Print: stats.Fingerprint(cell.Visible(e.field)), Number: math.NaN()}
}

// wordSet is a small set of words. A table of their first bytes lets it reject most other strings quickly.
type wordSet struct {
	words  []string
	begins [256]bool
}

func newWordSet(words []string) *wordSet {
	s := &wordSet{words: words}
	for _, w := range words {
		if w != "" {
			s.begins[w[0]] = true
		}
	}
	return s
}

func (s *wordSet) has(field string) bool {
	return (field == "" || s.begins[field[0]]) && slices.Contains(s.words, field)
}

// dates holds the statistics of the dates in a column. Whether the day or the month comes first is known only after all
// rows, so it tracks the range for both orders.
type dates struct {
	times     cell.Times
	lookalike cell.Lookalike
	count     int64
	century   bool   // true if two-digit years are too far apart to infer their century
	mixed     string // the first date whose order of day and month contradicts the others
	zoned     bool   // true if some dates have a time zone
	compact   bool   // true if the dates are plain digits, such as 20240131
	// low and high are the earliest and the latest date, in seconds. Index 0 assumes that the day comes first, and
	// index 1 that the month does.
	low, high [2]float64
}

// add records a field if it is a date that is consistent with the preceding ones, and reports whether it is.
func (d *dates) add(field string) bool {
	times := d.times
	v, err := times.Read(field)
	if err != nil || !times.Dates() {
		d.century = d.century || errors.Is(err, cell.ErrCentury)
		if d.mixed == "" && errors.Is(err, cell.ErrMixedTimes) && times.Settle("", "") == nil && times.Order() != "" && strings.ContainsAny(field, "/-") {
			d.mixed = strings.Clone(wording.Clip(field))
		}
		return false
	}
	d.times, d.compact = times, strings.Trim(field, "0123456789") == ""
	for i, order := range [...]string{cell.DayFirst, cell.MonthFirst} {
		settled := times
		_ = settled.Settle(order, "") // Ignore the error: Settle fails only if it is given no order.
		seconds := settled.Value(v)
		if d.count == 0 {
			d.low[i], d.high[i] = seconds, seconds
		}
		d.low[i], d.high[i] = min(d.low[i], seconds), max(d.high[i], seconds)
	}
	d.lookalike.See(field)
	d.zoned = d.zoned || v.Zone.Given
	d.count++
	return true
}

// order returns the order of day and month, or "" if it is unknown or does not matter.
func (d *dates) order(assumed string) string {
	times := d.times
	if times.Settle(assumed, "") != nil {
		return ""
	}
	return times.Order()
}

// span returns the earliest and the latest date. The argument is the order of day and month to assume if the dates are
// ambiguous.
func (d *dates) span(assumed string) (first, last string) {
	i := 0
	if d.order(assumed) == cell.MonthFirst {
		i = 1
	}
	return cell.FormatDate(d.low[i]), cell.FormatDate(d.high[i])
}

// fraction returns the fraction of rows whose value satisfies the given predicate. It considers only the rows whose
// value is among the distinct values that the column has kept.
func (c *column) fraction(holds func(value string) bool) float64 {
	return c.mean(func(v value) int {
		if holds(c.text(v)) {
			return 1
		}
		return 0
	})
}

// mean applies f to the value of each row, and returns the mean. It considers only the rows whose value is among the
// distinct values that the column has kept.
func (c *column) mean(f func(value) int) float64 {
	var sum, rows int64
	for _, v := range c.values {
		sum, rows = sum+int64(f(v))*v.count, rows+v.count
	}
	return float64(sum) / float64(max(rows, 1))
}

// leadingWords counts the words in the part of a value that the column has kept.
func (c *column) leadingWords(v value) int { return words(c.text(v)) }

// wholeWords counts all words of a value.
func (c *column) wholeWords(v value) int {
	if isPacked(v.text) {
		return 1
	}
	return c.leadingWords(v) + int(c.words[v.text].cutWords)
}

// words counts the words of a text. In scripts without spaces, two characters count as a word.
func words(text string) int {
	spaceless := 0
	for _, r := range text {
		if r > unicode.MaxLatin1 && unicode.In(r, unicode15.Han, unicode15.Hiragana, unicode15.Katakana, unicode15.Thai) {
			spaceless++
		}
	}
	return max(len(strings.Fields(text)), spaceless/2)
}
