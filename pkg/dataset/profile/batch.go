package profile

import "github.com/lockstep-ml/lockstep/internal/format/cell"

// collector classifies the fields of a column as rows arrive, while its previous batch is summarized.
type collector struct {
	config       *Config
	at           int
	missingWords *wordSet
	next         batch
	parsed       int64 // numbers, also those of the batch
	notNumbers   strays
	code         bool  // isCode holds for a number
	quantities   int64 // of the numbers, those with a unit such as kg
	amounts      cell.Amounts
}

// batch holds the fields of a column in some rows.
type batch struct {
	fields []cell.Decimal // packed numbers, and for other fields their places in texts
	texts  []entry
}

// entry is a field of a batch.
type entry struct {
	field  string // "" if it is packed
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

// triesNumbers reports whether the column may still be one of numbers.
func (c *collector) triesNumbers() bool { return c.notNumbers.count <= c.parsed+patience }

type entryKind uint8

const (
	missingEntry entryKind = iota
	markerEntry            // missing among numbers or dates
	numberEntry
	codeEntry // a number that is told from others by its text: a quantity, or one for which isCode holds
	otherEntry
)

// classify tells what a field is. Config.Parse needs the current row, so this cannot wait for summarize.
func (c *collector) classify(field string) entry {
	e := entry{field: field, kind: otherEntry}
	switch {
	case c.missingWords.has(field):
		e.kind = missingEntry
	case (field == "" || field[0]-'0' > 9) && len(field) < 8 && c.config.MissingNumber(field):
		e.kind = markerEntry
	case c.triesNumbers():
		if v, ok := c.config.Parse(c.at, field); ok {
			if e.kind, e.number = numberEntry, v; isCode(field) {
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
