package profile

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/parallel"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
)

const (
	maxSampleRows  = 4096
	maxSampleCells = 1 << 21
	// minEvidence is the number of rows that would contradict a leak if the column were independent of the target.
	minEvidence = 10
	// maxPaired is the number of numeric columns up to which all pairs are tried.
	maxPaired = 500
)

// sampled is a field of a sampled row.
type sampled struct {
	print  uint64  // 0 if it is missing
	number float64 // NaN if it is not a number
}

// sample keeps the rows whose hashed number has at least bits leading zeros; bits grows when it is full.
type sample struct {
	rows []sampledRow
	bits int
}

type sampledRow struct {
	draw  uint64
	cells []sampled
}

func (s *sample) add(number int64, columns int, cellAt func(column int) sampled) {
	draw := stats.FingerprintWord(uint64(number))
	if draw>>(64-s.bits) != 0 {
		return
	}
	cells := make([]sampled, columns)
	for at := range cells {
		cells[at] = cellAt(at)
	}
	s.rows = append(s.rows, sampledRow{draw, cells})
	for len(s.rows) > min(maxSampleRows, max(maxSampleCells/columns, 10*minEvidence)) {
		s.bits++
		s.rows = slices.DeleteFunc(s.rows, func(r sampledRow) bool { return r.draw>>(64-s.bits) != 0 })
	}
}

// pair is a cell of an input and that of the target in the same row.
type pair struct{ x, y sampled }

// findLeaks marks the inputs that give column target of a table away, and warns of them.
func (s *sample) findLeaks(t *Table, target int, targets []string) {
	y := t.Columns[target]
	isInput := func(x *Column) bool { return y.Task != "" && x.Type != Ignore && !slices.Contains(targets, x.Name) }
	leaks := make([]string, len(t.Columns))
	parallel.For(len(t.Columns), func(at int) {
		if x := &t.Columns[at]; isInput(x) {
			leaks[at] = leakOf(s.pairs(at, target), x.Type == Number, y.Type == Number)
		}
	})
	var numeric []int
	for at, leak := range leaks {
		x := &t.Columns[at]
		if leak != "" {
			x.Leak = fmt.Sprintf(leak, y.Name)
			t.warn(x.Name, "%s; ignore the column unless it is known before the target", x.Leak)
		} else if isInput(x) && x.Type == Number && len(numeric) < maxPaired {
			numeric = append(numeric, at)
		}
	}
	if y.Numbers != nil {
		s.findPair(t, target, numeric)
	}
}

// pairs returns the cells of two columns in the rows that have both.
func (s *sample) pairs(x, y int) []pair {
	pairs := make([]pair, 0, len(s.rows))
	for _, r := range s.rows {
		if r.cells[x].print != 0 && r.cells[y].print != 0 {
			pairs = append(pairs, pair{r.cells[x], r.cells[y]})
		}
	}
	return pairs
}

// leakOf returns a format that says how x gives y away, or "".
func leakOf(pairs []pair, xNumeric, yNumeric bool) string {
	n, byX := len(pairs), map[uint64]uint64{}
	equal, function := 0, true
	for _, p := range pairs {
		if p.x.print == p.y.print {
			equal++
		}
		if function {
			y, seen := byX[p.x.print]
			function, byX[p.x.print] = !seen || y == p.y.print, p.y.print
		}
	}
	if !function && 100*(n-equal) > n { // as for most columns
		return ""
	}
	ys, mode := map[uint64]int{}, 0
	for _, p := range pairs {
		ys[p.y.print]++
		mode = max(mode, ys[p.y.print])
	}
	others := n - mode
	switch {
	case others < minEvidence:
	case 100*(n-equal) <= others:
		return "is a copy of the target %q"
	case !function:
	case xNumeric && yNumeric && isMonotone(pairs):
		return "is a monotone function of the target %q"
	case xNumeric && !yNumeric && 5*len(ys) <= n && runs(pairs) == len(ys):
		return "separates the classes of the target %q"
	case 4*len(byX) <= n && repeats(pairs) >= minEvidence:
		return "determines the target %q"
	}
	return ""
}

func sortByX(pairs []pair) {
	slices.SortStableFunc(pairs, func(a, b pair) int { return cmp.Compare(a.x.number, b.x.number) })
}

func isMonotone(pairs []pair) bool {
	sortByX(pairs)
	rises, falls := false, false
	for i := 1; i < len(pairs); i++ {
		step := pairs[i].y.number - pairs[i-1].y.number
		rises, falls = rises || step > 0, falls || step < 0
	}
	return rises != falls
}

// runs counts the runs of equal targets in the order of x.
func runs(pairs []pair) (n int) {
	sortByX(pairs)
	for i := range pairs {
		if i == 0 || pairs[i].y.print != pairs[i-1].y.print {
			n++
		}
	}
	return n
}

// repeats counts the rows that repeat an earlier x, without those of the target that has most.
func repeats(pairs []pair) int {
	seen, byY, all, most := map[uint64]bool{}, map[uint64]int{}, 0, 0
	for _, p := range pairs {
		if seen[p.x.print] {
			byY[p.y.print]++
			all, most = all+1, max(most, byY[p.y.print])
		}
		seen[p.x.print] = true
	}
	return all - most
}

// findPair warns of two numeric inputs whose sum, difference or product is the target.
func (s *sample) findPair(t *Table, target int, numeric []int) {
	operations := []struct {
		sign string
		f    func(a, b float64) float64
	}{
		{"+", func(a, b float64) float64 { return a + b }},
		{"-", func(a, b float64) float64 { return a - b }},
		{"*", func(a, b float64) float64 { return float64(a * b) }},
	}
	y := t.Columns[target]
	for _, a := range numeric {
		for _, b := range numeric {
			for _, op := range operations {
				if a == b || a > b && op.sign != "-" || !s.holds(a, b, target, op.f, y.Numbers.Deviation/1000) {
					continue
				}
				first, second := &t.Columns[a], &t.Columns[b]
				first.Leak = fmt.Sprintf("%s %s %s is the target %q", first.Name, op.sign, second.Name, y.Name)
				second.Leak = first.Leak
				t.warn(first.Name, "%s; ignore both columns unless they are known before the target", first.Leak)
			}
		}
	}
}

// holds reports whether f(a, b) is the target in all but 1 % of the rows, also where that is not 0.
func (s *sample) holds(a, b, target int, f func(a, b float64) float64, tolerance float64) bool {
	hits, misses := 0, 0
	for _, r := range s.rows {
		y := r.cells[target].number
		switch d := math.Abs(f(r.cells[a].number, r.cells[b].number) - y); {
		case d <= tolerance && y != 0:
			hits++
		case d > tolerance:
			if misses++; 100*misses > len(s.rows) {
				return false
			}
		}
	}
	return hits >= minEvidence && 100*misses <= hits
}
