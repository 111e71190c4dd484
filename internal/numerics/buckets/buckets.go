// Package buckets groups the distances between positions for a relative position bias, as T5 and MPNet do.
// Each direction has half of the buckets. Of those, the first half hold one distance each; the others grow
// logarithmically up to a maximum distance, and the last also holds all that lie beyond.
package buckets

import "github.com/lockstep-ml/lockstep/internal/numerics/detmath"

// ByDistance returns (steps, 2): for each distance, the bucket of a key that far before its query, and
// that of one that far behind. It needs at least 4 buckets, and maxDistance above a quarter of them.
func ByDistance(steps, buckets, maxDistance int) []int32 {
	const slack = 1e-9 // a distance on a border belongs to the bucket above it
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
