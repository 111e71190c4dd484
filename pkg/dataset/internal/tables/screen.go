package tables

import (
	"context"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// screenedClasses is the number of classes of a target, the most frequent, against which columns are tested.
const screenedClasses = 16

// heldColumn holds a column of all training rows: numbers, with NaN for a missing one, or groups.
type heldColumn struct {
	at         int
	name, kind string
	numbers    []float64
	groups     stats.Factor
	index      map[string]int32
}

// Uninformative returns the given category or id columns that explain nothing of any target beyond an
// additive model of the other numbers, dates and categories. It holds the training rows in memory.
// The targets must be numbers or classes.
func Uninformative(ctx context.Context, o *CSV, e *core.Env, train core.Split, columns []string) ([]string, error) {
	o = WithDefaults(o)
	held, err := csvSource{o, e, train}.hold(ctx)
	if err != nil {
		return nil, err
	}
	var others []stats.Factor
	var targets [][]float64
	suspects := map[string]stats.Factor{}
	for _, c := range held {
		switch {
		case IsTarget(o, c.name):
			targets = append(targets, c.responses()...)
		case slices.Contains(columns, c.name):
			suspects[c.name] = c.groups
		case c.index == nil:
			others = append(others, stats.Bins(c.numbers))
		default:
			others = append(others, c.groups)
		}
	}
	columns = slices.Clone(columns)
	for _, y := range targets {
		residuals := stats.Residuals(y, others)
		if columns = slices.DeleteFunc(columns, func(name string) bool { return suspects[name].Explains(residuals) }); len(columns) == 0 {
			break
		}
	}
	return columns, ctx.Err()
}

// hold reads the numbers, dates, categories and ids of the rows that have all targets.
func (s csvSource) hold(ctx context.Context) (held []*heldColumn, err error) {
	if s, err = s.assign(ctx); err != nil {
		return nil, err
	}
	rows, err := s.namedRows(ctx, "screening")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for at, name := range rows.Names {
		switch kind := ColumnType(s.opts, name); {
		case name == "" || name == s.opts.Weight:
		case kind == core.ColNumber || kind == core.ColDate:
			held = append(held, &heldColumn{at: at, name: name, kind: kind})
		case kind == core.ColCategory || kind == core.ColID:
			held = append(held, &heldColumn{at: at, name: name, kind: kind, index: map[string]int32{}})
		}
	}
	targets := slices.DeleteFunc(slices.Clone(held), func(c *heldColumn) bool { return !IsTarget(s.opts, c.name) })
	for err = rows.Next(); err == nil; err = rows.Next() {
		if slices.ContainsFunc(targets, func(c *heldColumn) bool { return isMissing(rows, c.at, c.kind) }) {
			continue
		}
		for _, c := range held {
			c.add(rows, s.opts.Dates)
		}
	}
	if err != io.EOF {
		return nil, err
	}
	return held, nil
}

// add adds the field of the current row. Encoding reports a bad value later.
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

// responses returns the numbers that stand for a target: itself and, against outliers, its ranks; or 0
// and 1 for each of its classes.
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
