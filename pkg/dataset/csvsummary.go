package dataset

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tabular"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// compare takes note of how the inputs of a row go with its first target, of the class or -1.
func (c *rowEncoder) compare(t *csvColumn, class int32) {
	if c.seen == nil || t != &c.targets[0] {
		return
	}
	c.suspects = slices.DeleteFunc(c.suspects, func(col *csvColumn) bool {
		col.Differs = col.Differs || c.rows.Field(col.at) != c.rows.Field(t.at)
		if col.Type != colCategory || t.Type != colCategory || col.ClassOf == nil {
			return col.Differs
		}
		switch {
		case col.Current < 0:
		case col.ClassOf[col.Current] == -1:
			col.ClassOf[col.Current] = class
		case col.ClassOf[col.Current] != class:
			col.ClassOf = nil // the column alone does not tell
		}
		return false
	})
}

// describe says what was read of a split, after its last row.
func (c *rowEncoder) describe(p *Part) {
	r := c.rows
	p.Encoding, p.Separator = r.Encoding(), r.Separator()
	p.Skipped = skippedRows(r)
	if c.read.Texts > 0 {
		c.read.Words = frequent(c.vocabulary[min(FirstText, len(c.vocabulary)):], c.tokens[FirstText:])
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
		if col.Dropped > 0 {
			p.Skipped = append(p.Skipped, Skipped{Reason: fmt.Sprintf("without a value of %q", col.Name), Count: col.Dropped, Line: col.DroppedLine})
			notesOf(p).dropped = append(notesOf(p).dropped, Count{col.Name, col.Dropped})
		}
	}
	read := slices.Repeat([]int{-1}, len(r.Names))
	for i := len(columns) - 1; i >= 0; i-- {
		read[columns[i].at] = i
	}
	for at, name := range r.Names {
		i := read[at]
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
	notesOf(p).labels = c.labelCounts()
	notesOf(p).droppedClasses, notesOf(p).distinctInputs = c.droppedClasses, c.distinctInputs()
	notesOf(p).warnings = c.warnings(p, columns)
}

// labelCounts returns how many records have each label of the multi-label targets.
func (c *rowEncoder) labelCounts() map[string][]Count {
	labels := map[string][]Count{}
	for _, col := range c.targets {
		for i := 0; col.Type == colList && i < len(col.Categories); i++ {
			labels[col.Name] = append(labels[col.Name], Count{col.Categories[i], col.Counts[i]})
		}
	}
	return labels
}

func (c *rowEncoder) describeColumn(col *csvColumn) PartColumn {
	d := PartColumn{Name: col.Name, Type: col.Type, Missing: col.Missing, Input: inputOfColumn(c.opts, col.Name)}
	switch {
	case isTarget(c.opts, col.Name):
		d.Role = "target"
	case col.Name == c.opts.Weight:
		d.Role = "weight"
	}
	switch {
	case col.Type == colDate && col.Present > 0:
		d.First, d.Last = encoder.FormatDate(col.Min), encoder.FormatDate(col.Max)
	case col.Type == colCategory || col.Type == colID || col.Type == colList:
		for _, n := range col.Counts {
			if n > 0 {
				d.Different++
			}
		}
		d.Words = frequent(col.Categories, col.Counts)
	case col.Type == colNumber && col.Present > 0:
		low, high, mean, deviation := col.Min, col.Max, col.Mean, math.Sqrt(col.M2/float64(col.Present))
		d.Low, d.High, d.Mean, d.Deviation = &low, &high, &mean, &deviation
		written := &c.rows.Columns[col.at]
		d.Unit, d.Decimal = written.Unit, written.Decimal()
	}
	return d
}

// skippedRows lists the rows that are not records.
func skippedRows(r *tabular.Rows) []Skipped {
	var out []Skipped
	if r.Above > 0 {
		out = append(out, Skipped{Reason: "above the names of the columns", Count: int64(r.Above), Line: 1})
	}
	if r.Headers > 0 {
		out = append(out, Skipped{Reason: "repeating the header", Count: r.Headers, Line: r.FirstHeader})
	}
	if r.Empties > 0 {
		out = append(out, Skipped{Reason: "empty", Count: r.Empties, Line: r.FirstEmpty})
	}
	return out
}

// dropClass counts the current row, which is dropped, for its class.
func (c *rowEncoder) dropClass() {
	if len(c.targets) == 0 {
		return
	}
	target := &c.targets[0]
	class := c.rows.Field(target.at)
	if c.seen == nil || c.masked || target.Type != colCategory || class == "" || len(c.droppedClasses) > maxClasses {
		return
	}
	if !c.encode(target, encoder.Value{Text: class}).Invalid {
		return
	}
	if c.droppedClasses == nil {
		c.droppedClasses = map[string]int64{}
	}
	c.droppedClasses[strings.Clone(class)]++
}

// byCount returns the most frequent names, the most frequent first.
func byCount(counts map[string]int64) []Count {
	names := sortedKeys(counts)
	numbers := make([]int64, len(names))
	for i, name := range names {
		numbers[i] = counts[name]
	}
	return frequent(names, numbers)
}

// listCounts lists names with their numbers of rows.
func listCounts(counts []Count) string {
	list := make([]string, len(counts))
	for i, c := range counts {
		list[i] = fmt.Sprintf("%q (%s)", wording.Clip(c.Name), wording.Plural(int(c.Count), "row"))
	}
	if len(list) == maxWords {
		list = append(list, "…")
	}
	return strings.Join(list, ", ")
}

// distinctInputs estimates how many different rows the input columns can express.
func (c *rowEncoder) distinctInputs() float64 {
	n := 1.0
	for _, col := range c.inputs {
		switch {
		case col.Type == colText || col.Type == colDate || col.Type == colList || col.Type == colImage || col.Other:
			return math.Inf(1)
		case col.Type != colNumber:
			n *= float64(len(col.Categories))
		case col.Fraction && col.Min != col.Max:
			n *= float64(col.Present)
		default:
			n *= max(min(col.Max-col.Min+1, float64(col.Present)), 1)
		}
	}
	return n
}
