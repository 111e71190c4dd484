package cost

import "time"

// MeasureSpeed returns the speed of each thread of a worker: Worker.Speed. multiply must compute
// c (m, n) = a (m, n) · b (n, n) on that many threads. The fastest of several short runs counts, so other
// programs disturb it little. It takes about 30 ms, and returns 0 if the clock stands still, as under
// testing/synctest.
func MeasureSpeed(threads int, multiply func(c, a, b []float32, m, n int)) float64 {
	const (
		rows, n = 96, 384 // per thread
		maxRuns = 100
		budget  = 30 * time.Millisecond
	)
	m := rows * max(threads, 1)
	a, b, c := make([]float32, m*n), make([]float32, n*n), make([]float32, m*n)
	for _, x := range [][]float32{a, b} {
		for i := range x {
			x[i] = float32(i%7 - 3)
		}
	}
	var speed float64
	for run, start := 0, time.Now(); run < maxRuns && (run < 2 || time.Since(start) < budget); run++ {
		begin := time.Now()
		multiply(c, a, b, m, n)
		seconds := time.Since(begin).Seconds()
		if seconds <= 0 {
			break
		}
		speed = max(speed, 2*rows*n*n/seconds)
	}
	return speed
}
