package dataset

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// tally counts what a column of the records holds.
type tally struct {
	present, missing int64
	// Of the numbers: mean and m2 as in learner. lows and highs are how many are the least
	// and the greatest, low2 and high2 the next ones.
	mean, m2               float64
	low, high, low2, high2 float64
	lows, highs            int64
	counts                 []int64 // of each category or id
	unknown                int64   // words that the training set lacks
	dropped                int64   // rows that are left out as the column has no value
	droppedLine            int     // the first of them
	offset                 float64 // of the numbers from those of their rows, while uneven is false
	uneven, fraction       bool    // the column does not count the rows; it has other than whole numbers
	differs                bool    // from the target, in some row
	says                   []int32 // the class that comes with each word, -1 for none yet; nil if one comes with several
	now                    int32   // the word of the row, or -1
}

// drop notes that a row is left out as the column has no value.
func (t *tally) drop(line int) {
	if t.dropped == 0 {
		t.droppedLine = line
	}
	t.dropped++
}

// number takes a number of a row.
func (t *tally) number(v float64, row int64) {
	offset := v - float64(row)
	if t.present == 0 {
		t.low, t.high, t.offset = v, v, offset
		t.low2, t.high2 = math.Inf(1), math.Inf(-1)
	}
	t.present++
	d := v - t.mean
	t.mean += d / float64(t.present)
	t.m2 += float64(d * (v - t.mean))
	t.uneven = t.uneven || offset != t.offset
	t.fraction = t.fraction || v != math.Trunc(v)
	switch {
	case v < t.low:
		t.low, t.low2, t.lows = v, t.low, 0
	case v > t.low:
		t.low2 = min(t.low2, v)
	}
	switch {
	case v > t.high:
		t.high, t.high2, t.highs = v, t.high, 0
	case v < t.high:
		t.high2 = max(t.high2, v)
	}
	if v == t.low {
		t.lows++
	}
	if v == t.high {
		t.highs++
	}
}

// word takes a word, by its number among those of the column.
func (t *tally) word(i int32) {
	t.present++
	t.counts[i]++
	t.now = i
}

// compare takes note of how the inputs of a row go with its first target, of the class or -1.
func (c *csvCoder) compare(t *csvColumn, class int32) {
	if c.seen == nil || t != &c.targets[0] {
		return
	}
	target := c.rows.field(t.at)
	for i := range c.inputs {
		col := &c.inputs[i]
		col.differs = col.differs || c.rows.field(col.at) != target
		if col.Type != colCategory || class < 0 || col.says == nil {
			continue
		}
		switch {
		case col.now < 0:
		case col.says[col.now] == -1:
			col.says[col.now] = class
		case col.says[col.now] != class:
			col.says = nil // the column alone does not tell
		}
	}
}

// describe says what was read of a split, after its last row.
func (c *csvCoder) describe(p *Part) {
	r := c.rows
	p.Encoding = r.text.Encoding()
	if _, json := r.in.(*textfile.JSONRows); !json {
		p.Separator = string(r.in.Format().Separator)
	}
	p.Skipped = r.skipped()
	if c.read.Texts > 0 {
		c.read.Words = frequent(c.vocabulary[FirstText:], c.tokens[FirstText:])
		p.Text = &c.read
	}
	columns := slices.Clone(c.inputs)
	if !c.opts.echo {
		columns = append(columns, c.targets...)
	}
	if c.weight != nil {
		columns = append(columns, *c.weight)
	}
	for _, col := range columns {
		if col.dropped > 0 {
			p.Skipped = append(p.Skipped, Skipped{Reason: fmt.Sprintf("without a value of %q", col.Name), Count: col.dropped, Line: col.droppedLine})
			p.dropped = append(p.dropped, Count{col.Name, col.dropped})
		}
	}
	for at, name := range r.names {
		i := slices.IndexFunc(columns, func(col csvColumn) bool { return col.at == at })
		if i < 0 && c.opts.isMask(name) {
			p.Columns = append(p.Columns, PartColumn{Name: name, Type: colNumber, Role: "mask"})
			continue
		}
		if i < 0 {
			p.Columns = append(p.Columns, PartColumn{Name: name, Type: colIgnore})
			continue
		}
		p.Columns = append(p.Columns, c.describeColumn(&columns[i]))
	}
	p.droppedClasses, p.distinctInputs = c.droppedClasses, c.distinctInputs()
	p.warnings = c.warnings(p, columns)
}

func (c *csvCoder) describeColumn(col *csvColumn) PartColumn {
	d := PartColumn{Name: col.Name, Type: col.Type, Missing: col.missing, Input: c.opts.inputOfColumn(col.Name)}
	switch {
	case c.opts.isTarget(col.Name):
		d.Role = "target"
	case col.Name == c.opts.Weight:
		d.Role = "weight"
	}
	switch {
	case col.Type == colCategory || col.Type == colID:
		for _, n := range col.counts {
			if n > 0 {
				d.Different++
			}
		}
		d.Words = frequent(col.Categories, col.counts)
	case col.Type == colNumber && col.present > 0:
		low, high, mean, deviation := col.low, col.high, col.mean, math.Sqrt(col.m2/float64(col.present))
		d.Low, d.High, d.Mean, d.Deviation = &low, &high, &mean, &deviation
		written := &c.rows.columns[col.at]
		d.Unit, d.Decimal = written.Unit, written.Decimal()
	}
	return d
}

// skipped lists the rows that are no records.
func (r *csvRows) skipped() []Skipped {
	var out []Skipped
	if r.above > 0 {
		out = append(out, Skipped{Reason: "above the names of the columns", Count: int64(r.above), Line: 1})
	}
	if r.empties > 0 {
		out = append(out, Skipped{Reason: "empty", Count: r.empties, Line: r.firstEmpty})
	}
	return out
}
