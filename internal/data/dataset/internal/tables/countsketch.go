package tables

import "github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"

// countSketch summarizes a set of hashes, so that the number of hashes in which two sets differ can be estimated. Each
// hash adds 1 or -1 to one of its buckets.
type countSketch [maxBuckets]int32

// A stored sketch has from minBuckets to maxBuckets buckets, and if possible at least rowsPerBucket rows in each. The
// other rows of a bucket hide whether a given row is among them.
const (
	minBuckets, maxBuckets = 8, 512
	rowsPerBucket          = 8
)

func (s *countSketch) add(hash uint64) {
	hash = stats.FingerprintWord(hash)
	s[hash%maxBuckets] += int32(hash>>63)*2 - 1
}

// bucketsFor returns the number of buckets with which the sketch of a table is stored. It is a power of two.
func bucketsFor(rows int64) int {
	buckets := maxBuckets
	for buckets > minBuckets && int64(buckets)*rowsPerBucket > rows {
		buckets /= 2
	}
	return buckets
}

// folded returns the sketch with fewer buckets.
func (s *countSketch) folded(buckets int) []int32 {
	sums := make([]int32, buckets)
	for i, n := range s {
		sums[i%buckets] += n
	}
	return sums
}

// distance estimates the number of hashes that are only in s or only in a folded sketch, which must not be empty. With
// k buckets, its relative standard deviation is the square root of 2/k.
func (s *countSketch) distance(other []int32) (squares float64) {
	for i, n := range s.folded(len(other)) {
		difference := float64(n) - float64(other[i])
		squares += float64(difference * difference)
	}
	return squares
}
