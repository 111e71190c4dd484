package leak

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/parallel"
)

const (
	// maxPaired limits how many numeric columns are tested in pairs for a sum, difference or product that equals the
	// target.
	maxPaired = 500
	// maxTargets limits how many of a table's targets are tested for leaks.
	maxTargets = 16
)

// Column identifies an input or target column. At is its index in a row, and Type is its type as written in
// data.columns.
type Column struct {
	At         int
	Name, Type string
	place      int // index of the column's cell in a sampled row
}

// Finding describes a column, or a pair of columns, that leaks a target.
type Finding struct {
	Columns []Column
	How     string
}

// Warning returns the text of the warning for the finding's first column, including advice on how to remove the leak.
func (f Finding) Warning() string {
	ignore := remedy.Column(f.Columns[0].Name, core.ColIgnore)
	if len(f.Columns) == 1 {
		return fmt.Sprintf("%s, which suggests target leakage; use %s unless it is known at prediction time", f.How, ignore)
	}
	return fmt.Sprintf("%s, which suggests target leakage; use %s and %s unless they are known at prediction time", f.How, ignore, remedy.Column(f.Columns[1].Name, core.ColIgnore))
}

// Find tests each input against the targets and returns the leaks. An input appears as the first column of at most one
// finding.
func (s *Sample) Find(inputs, targets []Column) (all []Finding) {
	inputs, targets = s.sampled(inputs), s.sampled(targets)
	named := map[Column]bool{}
	for _, y := range targets[:min(len(targets), maxTargets)] {
		for _, f := range s.findFor(inputs, y) {
			if !named[f.Columns[0]] {
				named[f.Columns[0]] = true
				all = append(all, f)
			}
		}
	}
	return all
}

// sampled returns those of the given columns that are included in the sample. In each, it sets the field place to the
// column's index within a sampled row.
func (s *Sample) sampled(columns []Column) (all []Column) {
	for _, c := range columns {
		c.place = Place(c.At, s.columns)
		if c.place >= 0 {
			all = append(all, c)
		}
	}
	return all
}

func (s *Sample) findFor(inputs []Column, y Column) (all []Finding) {
	formats := make([]string, len(inputs))
	// If the model reads nothing but text, the words are supposed to predict the target, so do not report them as a
	// leak.
	testWords := slices.ContainsFunc(inputs, func(c Column) bool { return c.Type != core.ColText })
	parallel.For(len(inputs), func(i int) {
		pairs := s.pairs(inputs[i].place, y.place)
		formats[i] = leakOf(pairs, inputs[i].Type, y.Type)
		if formats[i] != "" || inputs[i].Type != core.ColText || !testWords {
			return
		}
		if word := revealingWord(pairs); word != "" {
			formats[i] = fmt.Sprintf("the column is read as text, and words such as %q reveal the target %%q", word)
		}
	})

	var numeric []Column
	for i, x := range inputs {
		if formats[i] != "" {
			all = append(all, Finding{[]Column{x}, fmt.Sprintf(formats[i], y.Name)})
		} else if x.Type == core.ColNumber && len(numeric) < maxPaired {
			numeric = append(numeric, x)
		}
	}
	if y.Type == core.ColNumber {
		all = append(all, s.findArithmetic(numeric, y)...)
	}
	return all
}

// pairs returns the cells of input x and target y for each sampled row in which the target is not missing.
func (s *Sample) pairs(x, y int) []pair {
	pairs := make([]pair, 0, len(s.rows))
	for _, r := range s.rows {
		if r.cells[y].Print != 0 {
			pairs = append(pairs, pair{r.cells[x], r.cells[y]})
		}
	}
	return pairs
}

// findArithmetic finds two inputs whose sum, difference or product is the target.
func (s *Sample) findArithmetic(numeric []Column, y Column) (all []Finding) {
	operations := []struct {
		sign string
		f    func(a, b float64) float64
	}{
		{"+", func(a, b float64) float64 { return a + b }},
		{"-", func(a, b float64) float64 { return a - b }},
		{"*", func(a, b float64) float64 { return float64(a * b) }},
	}
	tolerance := s.deviation(y.place) / 1000
	if tolerance == 0 {
		return nil
	}

	for _, a := range numeric {
		filled := slices.DeleteFunc(slices.Clone(s.rows), func(r row) bool { return math.IsNaN(r.cells[a.place].Number) })
		for _, b := range numeric {
			for _, op := range operations {
				if (a.place < b.place || a.place > b.place && op.sign == "-") && s.holds(filled, a.place, b.place, y.place, op.f, tolerance) {
					all = append(all, Finding{[]Column{a, b}, fmt.Sprintf("%s %s %s equals the target %q", a.Name, op.sign, b.Name, y.Name)})
				}
			}
		}
	}
	return all
}

// deviation returns the standard deviation of a column's numbers.
func (s *Sample) deviation(at int) float64 {
	var n, mean, squares float64
	for _, r := range s.rows {
		if v := r.cells[at].Number; !math.IsNaN(v) {
			n++
			step := v - mean
			mean += step / n
			squares += float64(step * (v - mean))
		}
	}
	return math.Sqrt(squares / max(n, 1))
}

// holds reports whether applying f to the columns a and b gives the target column, within the tolerance, in at least
// 99% of the rows. A match in a row whose target is 0 does not count as evidence. To save time in a sparse table, the
// caller passes only the rows in which the first of the two columns has a number.
func (s *Sample) holds(filled []row, a, b, target int, f func(a, b float64) float64, tolerance float64) bool {
	hits, misses := 0, 0
	for _, r := range filled {
		y := r.cells[target].Number
		switch d := math.Abs(f(r.cells[a].Number, r.cells[b].Number) - y); {
		case d <= tolerance && y != 0:
			hits++
		case d > tolerance:
			misses++
			if 100*misses > len(s.rows) {
				return false
			}
		}
	}
	return hits >= minEvidence && 100*misses <= hits
}
