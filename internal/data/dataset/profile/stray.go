package profile

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// maxHeaderRows is the largest number of rows below the column names that can be detected as part of the header. Such
// rows hold survey questions, ids or units.
const maxHeaderRows = 3

// warnSpellings warns about classes that differ only by case, spaces or a final period.
func (c *column) warnSpellings(t *Table, out Column) {
	folded := map[string]string{}
	var pairs []string
	for _, w := range c.words {
		key := strings.TrimRight(cell.FoldCase(strings.Join(strings.Fields(w.text), " ")), ".")
		if first, again := folded[key]; !again {
			folded[key] = w.text
		} else if first != w.text {
			// Only report values whose texts differ. Two distinct values can have the same text here, because long
			// values are truncated when they are kept.
			pairs = append(pairs, fmt.Sprintf("%q and %q", wording.Clip(first), wording.Clip(w.text)))
		}
	}
	if len(pairs) > 0 {
		t.warnOf(finding.Spellings, c.name, "some of its %d classes differ only by case, spaces or a period, such as %s; spell them the same way in the file if there should be only %d",
			out.Distinct, pairs[0], out.Distinct-int64(len(pairs)))
	}
}

// topField is a field from one of the table's first rows, which are checked for being part of the header.
type topField struct {
	text        string
	fingerprint uint64
	kind        entryKind
}

// keepTop saves the column's fields from the table's first rows in c.top. It does nothing once it has enough of them.
func (c *column) keepTop() {
	for i := 0; i < len(c.batch.fields) && len(c.top) <= maxHeaderRows; i++ {
		e := c.batch.entry(i)
		c.top = append(c.top, topField{strings.Clone(wording.Clip(e.text())), e.sampled().Print, e.kind})
	}
}

// fitsTop reports whether the field in one of the table's first rows resembles the rest of its column. conclusive is
// false if the column gives no evidence either way. Only columns of numbers or of frequent categories give evidence.
func (c *column) fitsTop(row int) (fits, conclusive bool) {
	switch f := c.top[row]; {
	case f.kind == missingEntry || f.kind == markerEntry:
		return false, false
	case f.kind != otherEntry:
		return true, true
	case c.numbers.Present >= minRows && c.notNumbers.count <= maxHeaderRows+c.numbers.Present/100:
		return false, true
	// The table has too few rows to have frequent categories, so only numbers give evidence.
	case c.present+c.missing < minRows+maxHeaderRows:
		return false, c.notNumbers.count <= maxHeaderRows && c.numbers.Present > max(c.notNumbers.count, 2)
	}
	single, own := 0, false
	for _, v := range c.values {
		if v.count == 1 {
			single, own = single+1, own || v.fingerprint == c.top[row].fingerprint
		}
	}
	return !own, single <= maxHeaderRows && int64(minRows*(len(c.values)-single)) <= c.present
}

// headerColumn checks whether one of the table's first rows is part of the header instead of a record. If so, it
// returns a column that shows this, preferably a target. Otherwise it returns nil.
func (p *Profiler) headerColumn(row int) (shown *column) {
	fitting, unfitting := 0, 0
	for at := range p.columns {
		c := &p.columns[at]
		if fits, conclusive := c.fitsTop(row); conclusive && fits {
			fitting++
		} else if conclusive {
			unfitting++
			if shown == nil || c.target {
				shown = c
			}
		}
	}
	if unfitting < 2 || unfitting < 3*fitting {
		return nil
	}
	return shown
}

// warnHeaderRows warns if the table's first rows seem to continue the header, as they do in exports from survey tools.
// It returns the number of those rows.
func (p *Profiler) warnHeaderRows(t *Table) (rows int64) {
	var shown *column
	for ; t.Rows > maxHeaderRows; rows++ {
		c := p.headerColumn(int(rows))
		if c == nil {
			break
		}
		shown = cmp.Or(shown, c)
		if rows == maxHeaderRows {
			return 0
		}
	}
	if rows > 0 {
		t.warn(shown.name, "%q is read as a value, but seems to be part of the header. To skip %s below the column names, use %s",
			shown.top[0].text, wording.Plural(int(p.config.Skip+rows), "row"), remedy.Set("data.train.skip", p.config.Skip+rows))
	}
	return rows
}

// wordsAbove counts the column's fields that lie above the given row and are neither numbers nor missing.
func (c *column) wordsAbove(row int64) (n int64) {
	for _, f := range c.top[:row] {
		if f.kind == otherEntry {
			n++
		}
	}
	return n
}
