package leak

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

const (
	// minEvidence is the amount of evidence, in rows, that is needed to report a leak. If the column were independent
	// of the target, at least this many rows would be expected to contradict the suspected leak.
	minEvidence = 10
	// fewClasses is the largest number of classes for which revealing just one class counts as a leak.
	fewClasses = 5
	// maxCodes is the largest number of distinct values at which a numeric column is tested like a category. With more
	// values, the numbers are taken to be measurements. Measurements can seem to determine the target merely because
	// one subject has several rows with the same measurement and the same target.
	maxCodes = 10
	// previewRows is the number of rows that are checked first, which is enough to rule out most columns cheaply.
	previewRows = 400
)

// pair holds the cells of an input and a target in one row.
type pair struct{ x, y Cell }

// isConclusive reports whether a rule that predicts the target from a column is reliable enough to be reported as a
// leak. The rule must hold in 99% of the rows, and must make at most a tenth as many errors as guessing without the
// column.
//
// The arguments are the number of rows that break the rule, the total number of rows, and the number of errors that
// guessing makes.
func isConclusive(exceptions, rows, guessed int) bool {
	return guessed >= minEvidence && 100*exceptions <= rows && 10*exceptions <= guessed
}

// leakOf tests whether the input x leaks the target y. It returns a description of the leak, with %q as a placeholder
// for the target's name, or "" if there is no leak.
func leakOf(pairs []pair, xType, yType string) string {
	filled := slices.DeleteFunc(slices.Clone(pairs), func(p pair) bool { return p.x.Print == 0 })
	gaps := len(filled) < len(pairs)
	switch {
	case isCopy(filled, gaps):
		return "the column is a copy of the target %q"
	case gaps && gapsRevealClass(pairs, filled):
		if values, _ := countTargets(pairs); len(values) > 2 {
			return "the column's missing values reveal one value of the target %q"
		}
		return "the column's missing values reveal the target %q"
	// Skip the remaining tests, because identical texts, images or vectors are expected to have identical targets.
	case xType == core.ColText || xType == core.ColImage || xType == core.ColVector:
		return ""
	case xType == core.ColNumber && yType == core.ColNumber && isMonotone(filled):
		return "the column is a monotone function of the target %q"
	case xType == core.ColNumber && yType != core.ColNumber && separates(filled):
		return "the column alone separates the classes of the target %q"
	case determines(filled, xType), gaps && determines(pairs, xType):
		return "the column alone determines the target %q"
	}
	return ""
}

// countTargets returns how many rows have each target value, and how many rows do not have the most frequent value.
func countTargets(pairs []pair) (counts map[uint64]int, others int) {
	counts = map[uint64]int{}
	for _, p := range pairs {
		counts[p.y.Print]++
	}

	most := 0
	for _, n := range counts {
		most = max(most, n)
	}
	return counts, len(pairs) - most
}

func isCopy(pairs []pair, gaps bool) bool {
	differing := 0
	for _, p := range pairs {
		if p.x.Print != p.y.Print {
			differing++
		}
	}
	if 100*differing > len(pairs) || len(pairs) < minEvidence {
		return false
	}

	_, others := countTargets(pairs)
	return isConclusive(differing, len(pairs), others) || differing == 0 && !gaps && others > 0
}

// gapsRevealClass reports whether the column's missing values reveal a class. That is the case if the column is missing
// in just the rows of one class, or if only one class has values and most of its rows do. The second argument holds
// only the pairs whose input is not missing.
func gapsRevealClass(pairs, filled []pair) bool {
	n, gaps := len(pairs), len(pairs)-len(filled)
	all, _ := countTargets(pairs)
	withValue, _ := countTargets(filled)
	for class, size := range all {
		if len(all) > fewClasses && 2*size < n {
			continue
		}

		has, lacks := withValue[class], size-withValue[class]
		strays := len(filled) - has
		if guessed := min(size, n-size); isConclusive(has+gaps-lacks, n, guessed) || isConclusive(strays+lacks, n, guessed) {
			return true
		}
		if 2*has > size && isConclusive(strays, len(filled), len(filled)*(n-size)/n) {
			return true
		}
	}
	return false
}

// determines reports whether rows with the same input value almost always have the same target. The first row with each
// value is not counted as evidence, because it cannot disagree with anything.
func determines(pairs []pair, xType string) bool {
	maxValues := len(pairs) / 4
	if xType == core.ColNumber {
		maxValues = min(maxValues, maxCodes)
	}

	counts, majority := map[[2]uint64]int{}, map[uint64]int{}
	var repeats []pair
	exceptions := 0
	for _, p := range pairs {
		most := majority[p.x.Print]
		if most > 0 {
			repeats = append(repeats, p)
		}

		key := [2]uint64{p.x.Print, p.y.Print}
		counts[key]++
		if counts[key] > most {
			majority[p.x.Print]++
		} else {
			exceptions++
		}
		if 100*exceptions > len(pairs) || len(majority) > maxValues {
			return false
		}
	}

	_, others := countTargets(repeats)
	return isConclusive(exceptions, len(repeats), others)
}

// sortedByX returns the pairs whose input is a number, sorted by that number.
func sortedByX(pairs []pair) []pair {
	sorted := slices.DeleteFunc(slices.Clone(pairs), func(p pair) bool { return math.IsNaN(p.x.Number) })
	slices.SortFunc(sorted, func(a, b pair) int { return cmp.Compare(a.x.Number, b.x.Number) })
	return sorted
}

func preview(pairs []pair) []pair { return pairs[:min(len(pairs), previewRows)] }

func isMonotone(pairs []pair) bool {
	if !keepsDirection(preview(pairs)) || !keepsDirection(pairs) {
		return false
	}
	_, others := countTargets(pairs)
	return others >= minEvidence
}

// keepsDirection reports whether y is a monotone function of x, either non-decreasing or non-increasing.
func keepsDirection(pairs []pair) bool {
	pairs = sortedByX(pairs)
	rises, falls := false, false
	for i := 1; i < len(pairs); i++ {
		step := pairs[i].y.Number - pairs[i-1].y.Number
		rises, falls = rises || step > 0, falls || step < 0
		if rises && falls || math.Abs(step) > 0 && pairs[i].x.Number == pairs[i-1].x.Number {
			return false
		}
	}
	return true
}

// separates reports whether each target class occupies its own range of the input's values, with almost no overlap.
func separates(pairs []pair) bool {
	if 100*outOfRange(preview(pairs)) > len(pairs) {
		return false
	}
	classes, others := countTargets(pairs)
	return 5*len(classes) <= len(pairs) && isConclusive(outOfRange(pairs), len(pairs), others)
}

// outOfRange returns how many rows are misclassified by the best possible thresholds on the input value, with the
// classes ordered by their median input.
func outOfRange(pairs []pair) int {
	pairs = sortedByX(pairs)
	sizes, _ := countTargets(pairs)
	seen, place := map[uint64]int{}, map[uint64]int{}
	for _, p := range pairs {
		if seen[p.y.Print] == sizes[p.y.Print]/2 {
			place[p.y.Print] = len(place)
		}
		seen[p.y.Print]++
	}

	// This is a dynamic program over the rows, with the classes numbered in order of their medians. hits[c] is the best
	// count of correctly classified rows so far, given that the current x lies in the range of class c.
	hits := make([]int, len(place)+1)
	for i, p := range pairs {
		if i > 0 && p.x.Number != pairs[i-1].x.Number { // A threshold can only be placed between two different values of x.
			for class := 1; class < len(hits); class++ {
				hits[class] = max(hits[class], hits[class-1])
			}
		}
		hits[place[p.y.Print]]++
	}
	return len(pairs) - slices.Max(hits)
}
