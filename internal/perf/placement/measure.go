package placement

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// A job starts by assuming that its links have the bandwidth AssumedRate. If that assumption makes it leave workers
// unused, it can never notice that the links are faster. So after the duration AssumeFor, and at least AssumeSteps
// steps, it assumes FastRate instead. It then adds workers, measures the real bandwidth, and removes workers again if
// necessary. Rates are in bits per second.
const (
	AssumedRate, FastRate  = 1e9, 100e9
	AssumeFor, AssumeSteps = 5 * time.Minute, 10
)

const (
	slowestRate    = 1e4
	assumedLatency = 100 * time.Microsecond
	// minWaiting is the fraction of a step that workers must spend waiting for the all-reduce before the wait is a
	// useful measure of their links.
	minWaiting = 0.15
	// A ring of workers can need 50 optimizer updates to tune its all-reduce, but a very slow ring is judged sooner.
	// hopelessUpdates is the number of updates that it gets. The other constant is the tolerated slowdown: the ratio of
	// the ring's step time to the step time of its fastest worker alone.
	hopeless, hopelessUpdates = 2, 5
	// A Meter averages over about maxReports reports, each of which covers five seconds or one step. It starts over
	// when a report differs from the mean by more than a factor of maxNoise.
	maxReports, maxNoise = 120, 1.5
)

// AssumedLink returns the bandwidth and latency that a job assumes before anything has been measured.
func AssumedLink(p cost.Plan) cost.Link {
	return cost.Link{BitsPerSecond: cmp.Or(p.BitsPerSecond, AssumedRate), Latency: cmp.Or(p.Latency, assumedLatency)}
}

func timed(ring []Worker) bool {
	return len(ring) > 0 && !slices.ContainsFunc(ring, func(w Worker) bool { return !(w.Step > 0 && w.Wait >= 0 && w.Wait <= w.Step) })
}

// Settled reports whether the measured step times of a ring of workers are reliable enough to add or remove workers.
// That is the case once the ring has finished tuning its all-reduce, or if it is so slow that tuning cannot help.
func (j *Job) Settled(ring []Worker) bool {
	if j.measured == 0 || slices.ContainsFunc(ring, func(w Worker) bool { return w.Unfinished }) {
		return false
	}
	if !slices.ContainsFunc(ring, func(w Worker) bool { return w.Tuning }) {
		return true
	}
	alone := j.step(j.fastestFirst(j.paced(ring))[:1], nil).Seconds()
	return j.measured > hopeless*alone && j.Age.Seconds() >= max(settleSeconds, hopelessUpdates*float64(max(j.Cost.LocalSteps, 1))*j.measured)
}

// byWaiting orders workers by the fraction of a step that they spend waiting. The worker that waits least is the
// bottleneck.
func byWaiting(a, b Worker) int { return cmp.Compare(a.Wait/a.Step, b.Wait/b.Step) }

// Measure calibrates the cost model to the step times that the ring's workers have reported. It returns a copy of the
// job with the fitted Slowdown and link bandwidth, or the job itself if some times are missing. If exact is false, the
// workers waited so little that the real bandwidth may be higher.
func (j *Job) Measure(ring []Worker) (fitted *Job, exact bool) {
	if !timed(ring) {
		return j, false
	}
	m := *j
	m.measured = slices.MinFunc(ring, byWaiting).Step
	// Iterate, because the overhead of threads makes the compute time not quite proportional to the slowdown.
	for range 3 {
		ring = m.paced(ring)
		update := m.step(ring, nil).Update
		// Weight the workers by throughput. In a job on texts of different lengths, workers trade lanes (batch slices)
		// within a step, and that must not change the result.
		var took, priced float64
		for _, w := range ring {
			weight := float64(w.Lanes) / m.compute(w, w.Lanes)
			took += float64(weight * max(w.Step-w.Wait, w.Step/1e6))
			priced += float64(weight * (m.compute(w, w.Lanes) + update))
		}
		m.Slowdown = cmp.Or(m.Slowdown, 1) * took / priced
	}
	ring = m.paced(ring)

	// Whatever remains of the measured step is waiting. Fit the link bandwidth to that time.
	s := m.step(ring, lanesOf(ring))
	wait := max(m.measured-s.Compute-s.Update, m.measured/1e6)
	if !local(ring) {
		m.Link.BitsPerSecond = m.rateFor(ring, wait)
	}
	if len(ring) > 1 {
		m.waitFactor = wait / m.step(ring, nil).Wait
	}
	return &m, !local(ring) && wait >= minWaiting*m.measured
}

// rateFor finds, by bisection, the link bandwidth at which the model predicts the given seconds of waiting per step.
func (j *Job) rateFor(ring []Worker, wait float64) float64 {
	at, low, high := *j, slowestRate, FastRate
	for range 12 {
		at.Link.BitsPerSecond = math.Sqrt(low * high)
		if at.step(ring, nil).Wait > wait {
			low = at.Link.BitsPerSecond
		} else {
			high = at.Link.BitsPerSecond
		}
	}
	return high
}

// Meter averages the successive measurements of a worker, so that noise does not cause a job's workers to change. The
// zero value is ready for use.
type Meter struct {
	series  Series
	reports float64
	means   []float64
}

// Series identifies a sequence of measurements that may be averaged together, because they come from the same job and
// set of workers, and the all-reduce was in the same state of tuning.
type Series struct {
	Job        string
	Generation uint64
	Tuning     bool
}

// Add records the values of one report, which must be positive, and returns their running means. The result is valid
// until the next call.
func (m *Meter) Add(s Series, values ...float64) []float64 {
	if s != m.series || !slices.EqualFunc(values, m.means, func(a, b float64) bool { return max(a, b) <= maxNoise*min(a, b) }) {
		*m = Meter{series: s, means: make([]float64, len(values))}
	}
	m.reports = min(m.reports+1, maxReports)
	for i, v := range values {
		m.means[i] += (v - m.means[i]) / m.reports
	}
	return m.means
}
