package shard

import "math"

// AssignLanes divides a job's lanes among its workers. A lane is a fixed slice of every global batch. The argument
// lanes is the number of lanes, and size is the number of workers. Entry r of the result lists the consecutive lanes of
// the worker with rank r.
//
// speeds holds the throughput of each rank in records per second, or is nil if the throughputs are unknown. A speed
// that is not a positive number counts as the mean of the other speeds.
//
// The assignment minimizes the time of the slowest rank. Every rank gets at least one lane if there are enough lanes.
// Otherwise the last ranks get none.
func AssignLanes(lanes, size int, speeds []float64) [][]int {
	if lanes < 0 || size < 1 {
		return nil
	}
	counts := shares(lanes, weights(size, speeds))
	out := make([][]int, size)
	next := 0
	for r, n := range counts {
		out[r] = make([]int, n)
		for i := range out[r] {
			out[r][i] = next
			next++
		}
	}
	return out
}

// weights returns a positive relative speed for each worker, given the number of workers and their measured speeds. A
// missing or invalid speed is replaced by the mean of the valid ones.
func weights(size int, speeds []float64) []float64 {
	w := make([]float64, size)
	var sum float64
	var known int
	for r := range w {
		if r < len(speeds) && speeds[r] > 0 && !math.IsInf(speeds[r], 0) {
			w[r] = speeds[r]
			sum += speeds[r]
			known++
		}
	}
	mean := 1.0
	if known > 0 && !math.IsInf(sum, 0) {
		mean = sum / float64(known)
	}
	for r := range w {
		if w[r] == 0 || math.IsInf(sum, 0) {
			w[r] = mean
		}
	}
	return w
}

// shares returns how many lanes each rank gets, given the relative speeds w of the ranks. Each rank gets one lane
// first. Each further lane goes to the rank that would finish it earliest, which minimizes the time of the slowest
// rank. Ties go to the lower rank.
func shares(lanes int, w []float64) []int {
	n := make([]int, len(w))
	for r := range w {
		if r < lanes {
			n[r] = 1
		}
	}
	for left := lanes - len(w); left > 0; left-- {
		best := 0
		for r := range w {
			if float64(n[r]+1)/w[r] < float64(n[best]+1)/w[best] {
				best = r
			}
		}
		n[best]++
	}
	return n
}
