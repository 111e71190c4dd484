package stats

import (
	"math"
	"slices"
)

// radixBits is the number of bits per digit in sortLevel's two-digit radix sort.
const radixBits = 11

// sortLevel sorts up to levelSize numbers, none of which may be NaN. It gives the same result as slices.Sort, but is
// several times as fast. It radix-sorts by the leading bits in which the numbers differ, and then sorts each run of
// ties.
func sortLevel(values []float64) {
	low, high := uint64(math.MaxUint64), uint64(0)
	for _, v := range values {
		low, high = min(low, ordered(v)), max(high, ordered(v))
	}
	if len(values) < 256 || hasNegativeZero(values) {
		slices.Sort(values)
		return
	}
	shift := 0
	for (high-low)>>shift >= 1<<(2*radixBits) {
		shift++
	}
	key := func(v float64) uint64 { return (ordered(v) - low) >> (shift & 63) }
	const mask = 1<<radixBits - 1
	// Count the occurrences of each digit, and convert the counts into starting offsets.
	var first, second [1 << radixBits]uint16
	for _, v := range values {
		first[key(v)&mask]++
		second[key(v)>>radixBits&mask]++
	}
	var a, b uint16
	for i := range first {
		first[i], second[i], a, b = a, b, a+first[i], b+second[i]
	}
	// Sort by the low digit, and then by the high digit.
	var scratch [levelSize]float64
	for _, v := range values {
		at := &first[key(v)&mask]
		scratch[*at], *at = v, *at+1
	}
	for _, v := range scratch[:len(values)] {
		at := &second[key(v)>>radixBits&mask]
		values[*at], *at = v, *at+1
	}
	// Values that agree in both radix digits may still be out of order. Sort each such run that is not yet sorted.
	for i := 1; i < len(values); i++ {
		if values[i] >= values[i-1] {
			continue
		}
		from, tie := i-1, key(values[i])
		for ; from > 0 && key(values[from-1]) == tie; from-- {
		}
		for ; i+1 < len(values) && key(values[i+1]) == tie; i++ {
		}
		slices.Sort(values[from : i+1])
	}
}

// mergeHalves sorts values, whose two halves must already be sorted. It merges from both ends at once, and avoids
// branches that depend on the data.
func mergeHalves(values *[levelSize]float64) {
	if hasNegativeZero(values[:]) {
		slices.Sort(values[:])
		return
	}
	const half = levelSize / 2
	from := *values
	lowA, lowB, highA, highB := 0, half, half-1, levelSize-1
	for i := range half {
		var lowIsB, highIsA int
		if from[lowB] < from[lowA] {
			lowIsB = 1
		}
		if from[highB] < from[highA] {
			highIsA = 1
		}
		values[i], values[levelSize-1-i] = from[lowA+(lowB-lowA)&-lowIsB], from[highB+(highA-highB)&-highIsA]
		lowA, lowB, highA, highB = lowA+1-lowIsB, lowB+lowIsB, highA-highIsA, highB-1+highIsA
	}
}

// ordered maps v to an unsigned integer such that larger floats map to larger integers.
func ordered(v float64) uint64 {
	b := math.Float64bits(v)
	return b ^ (uint64(int64(b)>>63) | 1<<63)
}

// hasNegativeZero reports whether values contains -0. Because -0 and 0 compare as equal, their order would depend on
// the sorting algorithm, and that difference would be visible in the fitted quantiles.
func hasNegativeZero(values []float64) bool {
	return slices.ContainsFunc(values, func(v float64) bool { return math.Float64bits(v) == 1<<63 })
}
