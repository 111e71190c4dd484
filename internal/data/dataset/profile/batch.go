package profile

import "github.com/lockstep-ml/lockstep/internal/format/cell"

// collector classifies the fields of one column as rows arrive, and gathers them into the next batch. Meanwhile,
// another goroutine summarizes the column's previous batch.
type collector struct {
	config       *Config
	at           int
	missingWords *wordSet
	next         batch
	parsed       int64 // the number of numeric fields so far, including the current batch
	notNumbers   strays
	code         bool  // code is true if some number looks like a code rather than a quantity, as 007 does.
	quantities   int64 // how many of the numbers have a unit, such as kg
	amounts      cell.Amounts
}

// batch holds the fields of one column for a range of consecutive rows.
type batch struct {
	// fields has one element per row. An element is either the field's numeric value, packed into 64 bits, or the index
	// of the field's text in b.texts. isPacked tells the two apart.
	fields []cell.Decimal
	texts  []entry
}

// entry is one classified field of a batch.
type entry struct {
	field  string // the field's text; empty if the field is a packed number
	packed cell.Decimal
	number float64
	kind   entryKind
}

// entry returns field i of the batch.
func (b *batch) entry(i int) entry {
	if d := b.fields[i]; isPacked(d) {
		return entry{packed: d, number: d.Value(), kind: numberEntry}
	}
	return b.texts[b.fields[i]]
}

func (e *entry) text() string {
	if e.packed != 0 {
		return e.packed.String()
	}
	return e.field
}

// triesNumbers reports whether the column could still turn out to be numeric. Once too many fields have failed to
// parse, the profiler stops trying.
func (c *collector) triesNumbers() bool { return c.notNumbers.count <= c.parsed+patience }

type entryKind uint8

const (
	missingEntry entryKind = iota
	markerEntry            // a marker such as "?", which means missing only in a column of numbers or dates
	numberEntry
	// codeEntry is a number that is compared by its text instead of its value. It is either a quantity with a unit or a
	// code such as 007.
	codeEntry
	otherEntry
)

// classify determines the kind of a field, and parses it if it is a number. This cannot be deferred to
// column.summarize, because Config.Parse works only on the current row.
func (c *collector) classify(field string) entry {
	e := entry{field: field, kind: otherEntry}
	switch {
	case c.missingWords.has(field):
		e.kind = missingEntry
	case (field == "" || field[0]-'0' > 9) && len(field) < 8 && c.config.MissingNumber(field):
		e.kind = markerEntry
	case c.triesNumbers():
		if v, ok := c.config.Parse(c.at, field); ok {
			e.kind, e.number = numberEntry, v
			if isCode(field) {
				e.kind, c.code = codeEntry, true
			} else if cell.IsQuantity(field) && (c.quantities > 0 || c.units().Unit() != "") {
				e.kind, c.quantities = codeEntry, c.quantities+1
				c.amounts.See(field)
			}
			c.parsed++
		} else {
			c.notNumbers.add(field)
		}
	}
	return e
}
