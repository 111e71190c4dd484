package tables

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// maxNameColumns limits how many ignored columns are searched for names and titles, which help to tell duplicate rows
// from distinct ones.
const maxNameColumns = 32

// Observe makes the encoder collect the statistics that Describe later writes to the split's summary p. If p is nil,
// nothing extra is collected.
func (c *RowEncoder) Observe(p *core.Part) {
	c.Seen = p
	if p == nil || c.Opts.unlabelled {
		return
	}
	if core.NotesOf(p).Trained {
		// The model does not read a column of remarks, so it cannot leak the target. The test skips unnamed columns.
		names := slices.Clone(c.Rows.Names)
		for at := range names {
			if c.Rows.Columns[at].Remarks {
				names[at] = ""
			}
		}
		c.leaks = newLeakTest(c.Opts, names)
	}

	for at, name := range c.Rows.Names {
		if ColumnType(c.Opts, name) == core.ColIgnore && len(c.ignored) < maxNameColumns {
			c.ignored = append(c.ignored, at)
		}
	}
}

// seeNames fingerprints the names and titles in the ignored columns of the current row, for the detection of duplicate
// rows. A name is a short field that starts with a letter and contains a space. Ids and timestamps are excluded,
// because a duplicate row often has its own.
func (c *RowEncoder) seeNames() {
	if c.ignored == nil {
		return
	}

	var fingerprint uint64
	for _, at := range c.ignored {
		if c.Rows.Decimal(at) != 0 {
			continue
		}
		field := c.Rows.Field(at)
		first, _ := utf8.DecodeRuneInString(field)
		if len(field) <= maxReviewedBytes && unicode15.IsLetter(first) && strings.Contains(field, " ") {
			fingerprint += stats.Fingerprint(field)
		}
	}
	core.NotesOf(c.Seen).Names.Add(fingerprint)
}

// Describe fills in p with a summary of the split, including column statistics and warnings. Call it after the last row
// has been encoded.
func (c *RowEncoder) Describe(p *core.Part) {
	r := c.Rows
	p.Encoding, p.Separator = r.Encoding(), r.Separator()
	p.Skipped = core.SkippedRows(r)
	if c.read.Texts > 0 {
		c.read.Words = core.MostFrequent(c.vocabulary[min(text.FirstText, len(c.vocabulary)):], c.tokens[text.FirstText:])
		p.Text = &c.read
	}
	columns := slices.Clone(c.Inputs)
	if !c.Opts.isSeries {
		columns = append(columns, c.targets...)
		core.NotesOf(p).Targets = map[string]stats.Totals{}
		for _, col := range c.targets {
			core.NotesOf(p).Targets[col.Name] = col.totals
		}
	}
	if c.weight != nil {
		columns = append(columns, *c.weight)
	}
	for _, col := range columns {
		if col.Dropped > 0 {
			p.Skipped = append(p.Skipped, core.Skipped{Reason: fmt.Sprintf("without a value of %q", col.Name), Count: col.Dropped, Line: col.DroppedLine})
			core.NotesOf(p).Dropped = append(core.NotesOf(p).Dropped, core.Count{Name: col.Name, Count: col.Dropped})
		}
	}
	// List the columns in file order, including those that were not encoded.
	read := slices.Repeat([]int{-1}, len(r.Names))
	for i := len(columns) - 1; i >= 0; i-- {
		read[columns[i].At] = i
	}
	for at, name := range r.Names {
		i := read[at]
		if i < 0 && c.Opts.isMask(name) {
			p.Columns = append(p.Columns, core.PartColumn{Name: name, Type: core.ColNumber, Role: "mask"})
			continue
		}
		if i < 0 && slices.Contains(c.Opts.Negatives, name) {
			p.Columns = append(p.Columns, core.PartColumn{Name: name, Type: core.ColText, Role: "negatives"})
			continue
		}
		if i < 0 {
			p.Columns = append(p.Columns, core.PartColumn{Name: name, Type: core.ColIgnore})
			continue
		}
		p.Columns = append(p.Columns, c.describeColumn(&columns[i]))
	}
	core.NotesOf(p).DroppedClasses, core.NotesOf(p).DistinctInputs = c.droppedClasses, c.distinctInputs()
	core.NotesOf(p).Warnings = c.warnings(p, columns)
}

func (c *RowEncoder) describeColumn(col *csvColumn) core.PartColumn {
	d := core.PartColumn{Name: col.Name, Type: col.Type, Missing: col.Missing, Input: InputOfColumn(c.Opts, col.Name)}
	switch {
	case IsTarget(c.Opts, col.Name):
		d.Role = "target"
	case col.Name == c.Opts.Weight:
		d.Role = "weight"
	}
	switch {
	case col.Type == core.ColDate && col.Present > 0:
		d.First, d.Last = cell.FormatDate(col.Min), cell.FormatDate(col.Max)
	case col.Type == core.ColCategory || col.Type == core.ColID || col.Type == core.ColList:
		for _, n := range col.Counts {
			if n > 0 {
				d.Different++
			}
		}
		d.Words = core.MostFrequent(col.Categories, col.Counts)
	case col.Type == core.ColNumber && col.Present > 0:
		low, high, mean, deviation := col.Min, col.Max, col.Mean, math.Sqrt(col.M2/float64(col.Present))
		d.Low, d.High, d.Mean, d.Deviation = &low, &high, &mean, &deviation
		written := &c.Rows.Columns[col.At]
		d.Unit, d.Decimal = written.Unit, written.Decimal()
	}
	return d
}

// dropClass is called when the current row is dropped. If the row's class is not in the training set, it counts the
// row, so that the summary can report classes that were lost entirely.
func (c *RowEncoder) dropClass() {
	if len(c.targets) == 0 {
		return
	}
	target := &c.targets[0]
	class := c.Rows.Field(target.At)
	if c.Seen == nil || c.masked || target.Type != core.ColCategory || class == "" || len(c.droppedClasses) > maxClasses {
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

// ByCount returns the names with the highest counts, in descending order of count.
func ByCount(counts map[string]int64) []core.Count {
	names := core.SortedKeys(counts)
	numbers := make([]int64, len(names))
	for i, name := range names {
		numbers[i] = counts[name]
	}
	return core.MostFrequent(names, numbers)
}

// ListCounts formats names and their row counts as a comma-separated list for a message.
func ListCounts(counts []core.Count) string {
	list := make([]string, len(counts))
	for i, c := range counts {
		list[i] = fmt.Sprintf("%q (%s)", wording.Clip(c.Name), wording.Plural(int(c.Count), "row"))
	}
	if len(list) == core.MaxWords {
		list = append(list, "…")
	}
	return strings.Join(list, ", ")
}

// distinctInputs estimates how many distinct combinations of values the input columns can take.
func (c *RowEncoder) distinctInputs() float64 {
	n := 1.0
	for _, col := range c.Inputs {
		switch {
		case col.Type == core.ColText || col.Type == core.ColDate || col.Type == core.ColList || col.Type == core.ColVector || col.Type == core.ColImage || col.Other:
			return math.Inf(1)
		case col.Type != core.ColNumber:
			n *= float64(len(col.Categories))
		case col.Fraction && col.Min != col.Max:
			n *= float64(col.Present)
		default:
			n *= max(min(col.Max-col.Min+1, float64(col.Present)), 1)
		}
	}
	return n
}
