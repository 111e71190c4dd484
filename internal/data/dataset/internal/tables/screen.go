package tables

import (
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// screenedClasses is the number of target classes against which a column is tested for being informative. The most
// frequent classes are used.
const screenedClasses = 16

// heldColumn holds one column of the training rows in memory. A numeric or date column is stored in the field numbers,
// with NaN for missing values. A category or id column is stored in groups, and index maps each value to its group.
type heldColumn struct {
	at         int
	name, kind string
	numbers    []float64
	groups     stats.Factor
	index      map[string]int32
}

// heldTable holds the numeric, date, category and id columns of a table in memory. It includes only the rows that have
// a value for every target.
type heldTable struct {
	opts            *CSV
	inputs, targets []*heldColumn
	rows            int
}

func newHeldTable(o *CSV, names []string) *heldTable {
	h := &heldTable{opts: o}
	for at, name := range names {
		c := &heldColumn{at: at, name: name, kind: ColumnType(o, name)}
		if c.kind == core.ColCategory || c.kind == core.ColID {
			c.index = map[string]int32{}
		}
		switch {
		case name == "" || name == o.Weight:
		case c.index == nil && c.kind != core.ColNumber && c.kind != core.ColDate:
		case IsTarget(o, name):
			h.targets = append(h.targets, c)
		default:
			h.inputs = append(h.inputs, c)
		}
	}
	return h
}

// hold stores the current row if it has a value for every target, and reports whether it stored the row.
func (h *heldTable) hold(rows *tablefile.Rows) bool {
	if slices.ContainsFunc(h.targets, func(c *heldColumn) bool { return isMissing(rows, c.at, c.kind) }) {
		return false
	}
	for _, c := range h.inputs {
		c.add(rows, h.opts.Dates)
	}
	for _, c := range h.targets {
		c.add(rows, h.opts.Dates)
	}
	h.rows++
	return true
}

// column returns the input column with the given name, or nil if there is none.
func (h *heldTable) column(name string) *heldColumn {
	for _, c := range h.inputs {
		if c.name == name {
			return c
		}
	}
	return nil
}

// residuals fits an additive model of the inputs to each numeric vector that represents a target, such as the 0/1
// indicator of a class. The given columns are left out of the model. For each vector, it yields the residuals and the
// fraction of the variance that the model explains.
func (h *heldTable) residuals(without []string) iter.Seq2[[]float64, float64] {
	var factors []stats.Factor
	for _, c := range h.inputs {
		switch {
		case slices.Contains(without, c.name):
		case c.index == nil:
			factors = append(factors, stats.Bins(c.numbers))
		default:
			factors = append(factors, c.groups)
		}
	}

	return func(yield func([]float64, float64) bool) {
		for _, target := range h.targets {
			for _, y := range target.responses() {
				residuals := stats.Residuals(y, factors)
				if !yield(residuals, stats.RSquared(y, residuals)) {
					return
				}
			}
		}
	}
}

// add appends the column's value in the current row. An invalid value is stored as NaN, because the encoding pass
// reports it later.
func (c *heldColumn) add(rows *tablefile.Rows, dates string) {
	if c.index != nil {
		word := cell.Canonical(rows.Field(c.at))
		group, known := c.index[word]
		if !known {
			group, c.groups.Groups = int32(len(c.index)), len(c.index)+1
			c.index[strings.Clone(word)] = group
		}
		c.groups.Of = append(c.groups.Of, group)
		return
	}
	v, err := math.NaN(), error(nil)
	switch {
	case isMissing(rows, c.at, c.kind):
	case c.kind == core.ColDate:
		v, err = cell.Dates(rows.Options.Rules).Date(rows.Field(c.at), dates)
	default:
		v, err = rows.Parse(c.at, rows.Field(c.at))
	}
	if err != nil {
		v = math.NaN()
	}
	c.numbers = append(c.numbers, v)
}

// responses converts a target column into numeric vectors for regression. A numeric target yields its values and also
// its ranks, which are robust to outliers. A class target yields a 0/1 indicator for each of its most frequent classes.
func (c *heldColumn) responses() (all [][]float64) {
	if c.index == nil {
		return [][]float64{c.numbers, stats.Ranks(c.numbers)}
	}
	counts, classes := make([]int, c.groups.Groups), make([]int32, c.groups.Groups)
	for _, class := range c.groups.Of {
		counts[class]++
		classes[class] = class
	}
	slices.SortStableFunc(classes, func(a, b int32) int { return counts[b] - counts[a] })
	for _, class := range classes[:min(len(classes), screenedClasses)] {
		y := make([]float64, len(c.groups.Of))
		for i, of := range c.groups.Of {
			if of == class {
				y[i] = 1
			}
		}
		all = append(all, y)
	}
	return all
}
