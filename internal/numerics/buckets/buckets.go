// Package buckets maps the distances between sequence positions to buckets for a relative position bias, as in T5 and
// MPNet.
//
// Each direction gets half of the buckets. Within a direction, the first half of the buckets hold one distance each.
// The remaining buckets grow logarithmically up to a maximum distance, and the last bucket also holds all larger
// distances.
package buckets

import "github.com/lockstep-ml/lockstep/internal/numerics/detmath"

// ByDistance returns a table of shape (steps, 2) with one row for each distance. A row holds the bucket of a key that
// lies this far before its query, and then the bucket of a key that lies this far after it. There must be at least 4
// buckets, and maxDistance must exceed a quarter of their number.
func ByDistance(steps, buckets, maxDistance int) []int32 {
	const slack = 1e-9 // Ensures that a distance exactly on a boundary goes into the higher bucket.
	half, exact := buckets/2, buckets/4
	all := make([]int32, 0, 2*steps)
	for distance := range steps {
		bucket := distance
		if distance > exact {
			fraction := detmath.Log(float64(distance)/float64(exact)) / detmath.Log(float64(maxDistance)/float64(exact))
			bucket = min(exact+int(float64(fraction*float64(half-exact))+slack), half-1)
		}
		all = append(all, int32(bucket), int32(half+bucket))
	}
	return all
}
