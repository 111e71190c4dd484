package stats

import (
	"cmp"
	"slices"
)

// levelSize is the capacity of each level of the Quantiles sketch. When a level is full, every second value moves up to
// the next level.
const levelSize = 4096

// Quantiles is a deterministic quantile sketch, following Manku, Rajagopalan and Lindsay. Each value at level i
// represents 2^i inputs. When a level is full, it is sorted and every second value moves up a level.
//
// The sketch is exact for fewer than levelSize values. Beyond that, each level adds at most 1/levelSize to the relative
// rank error, and memory grows with the logarithm of the count. The zero value is ready to use.
type Quantiles struct {
	levels [][]float64
	// Bit i selects whether the odd or the even positions of level i move up next. Alternating makes the errors cancel.
	odd uint64
}

// Add adds the values to the sketch in the given order.
func (q *Quantiles) Add(values ...float64) { q.add(0, values) }

func (q *Quantiles) add(level int, values []float64) {
	if level == len(q.levels) {
		q.levels = append(q.levels, nil)
	}
	for len(values) > 0 {
		n := min(len(values), levelSize-len(q.levels[level]))
		all := append(q.levels[level], values[:n]...)
		q.levels[level], values = all, values[n:]
		if len(all) < levelSize {
			return
		}
		if level == 0 {
			sortLevel(all)
		} else {
			// Above level 0, each half came from one compaction and is already sorted.
			mergeHalves((*[levelSize]float64)(all))
		}
		for i := range levelSize / 2 {
			all[i] = all[2*i+int(q.odd>>level&1)]
		}
		q.add(level+1, all[:levelSize/2])
		q.levels[level], q.odd = all[:0], q.odd^1<<level
	}
}

// weighted is a value in the sketch together with the number of inputs that it represents.
type weighted struct {
	value  float64
	weight int64
}

// sorted returns the values of all levels in a stable ascending order, and the sum of their weights.
func (q *Quantiles) sorted() (all []weighted, count int64) {
	for level, values := range q.levels {
		values = slices.Clone(values)
		if hasNegativeZero(values) {
			slices.SortStableFunc(values, cmp.Compare)
		} else {
			sortLevel(values)
		}
		merged := make([]weighted, 0, len(all)+len(values))
		for _, v := range values {
			for ; len(all) > 0 && all[0].value <= v; all = all[1:] {
				merged = append(merged, all[0])
			}
			merged = append(merged, weighted{v, 1 << level})
		}
		all, count = append(merged, all...), count+int64(len(values))<<level
	}
	return all, count
}

// Cut returns the steps+1 quantiles at 0, 1/steps, …, 1. It interpolates linearly between ranks, as NumPy does. All
// results are 0 if the sketch is empty.
func (q *Quantiles) Cut(steps int) []float64 {
	all, count := q.sorted()
	out := make([]float64, steps+1)
	at, before := 0, int64(0) // before is the lowest rank that all[at] represents.
	for i := 0; i <= steps && count > 0; i++ {
		rank, rest := (count-1)*int64(i)/int64(steps), (count-1)*int64(i)%int64(steps)
		for ; before+all[at].weight <= rank; at++ {
			before += all[at].weight
		}
		out[i] = all[at].value
		if rest > 0 && rank+1 == before+all[at].weight {
			out[i] += float64((all[at+1].value - out[i]) * (float64(rest) / float64(steps)))
		}
	}
	return out
}
