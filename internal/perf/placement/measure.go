package placement

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// A job that keeps workers free cannot notice that its links are faster than AssumedRate. So after AssumeFor, and at
// least AssumeSteps, it counts on FastRate, grows, measures, and shrinks again if it must. Rates are in bits per second.
const (
	AssumedRate, FastRate  = 1e9, 100e9
	AssumeFor, AssumeSteps = 5 * time.Minute, 10
)

const (
	slowestRate    = 1e4
	assumedLatency = 100 * time.Microsecond
	// minWaiting is the fraction of a step for which a ring must wait before that says much about its links.
	minWaiting = 0.15
	// Tuning can take 50 updates. A ring is not given that time if, after hopelessUpdates, it takes hopeless times as long
	// as one of its members would.
	hopeless, hopelessUpdates = 2, 5
	// A Meter averages about maxReports, each of five seconds or a step. It starts anew at one that is off by more than maxNoise.
	maxReports, maxNoise = 120, 1.5
)

// AssumedLink returns the link that a job counts on before anything was measured.
func AssumedLink(p cost.Plan) cost.Link {
	return cost.Link{BitsPerSecond: cmp.Or(p.BitsPerSecond, AssumedRate), Latency: cmp.Or(p.Latency, assumedLatency)}
}

func timed(ring []Worker) bool {
	return len(ring) > 0 && !slices.ContainsFunc(ring, func(w Worker) bool { return !(w.Step > 0 && w.Wait >= 0 && w.Wait <= w.Step) })
}

// Settled reports whether the steps that Measure has fitted may decide on the size of their ring: it has finished tuning
// itself, or is hopeless.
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

// byWaiting compares members by the fraction of a step for which they wait. All wait for the first.
func byWaiting(a, b Worker) int { return cmp.Compare(a.Wait/a.Step, b.Wait/b.Step) }

// Measure returns the job with the Slowdown and the link rate at which its ring is priced as its members have timed it,
// if they have. Unless exact is set, they have waited so little that the rate may be higher.
func (j *Job) Measure(ring []Worker) (fitted *Job, exact bool) {
	if !timed(ring) {
		return j, false
	}
	m := *j
	m.measured = slices.MinFunc(ring, byWaiting).Step
	for range 3 { // threads make the time not quite proportional to the slowdown
		ring = m.paced(ring)
		update := m.step(ring, nil).Update
		var took, priced float64 // weighted by pace, so that it does not matter if lanes of texts move within a step
		for _, w := range ring {
			weight := float64(w.Lanes) / m.compute(w, w.Lanes)
			took += float64(weight * max(w.Step-w.Wait, w.Step/1e6))
			priced += float64(weight * (m.compute(w, w.Lanes) + update))
		}
		m.Slowdown = cmp.Or(m.Slowdown, 1) * took / priced
	}
	ring = m.paced(ring)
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

// rateFor returns the link rate at which a ring waits for some seconds per step.
func (j *Job) rateFor(ring []Worker, wait float64) float64 {
	at, low, high := *j, slowestRate, FastRate
	for range 12 {
		if at.Link.BitsPerSecond = math.Sqrt(low * high); at.step(ring, nil).Wait > wait {
			low = at.Link.BitsPerSecond
		} else {
			high = at.Link.BitsPerSecond
		}
	}
	return high
}

// Meter averages one kind of report of a worker, so that noise does not change a ring. The zero value is ready for use.
type Meter struct {
	series  Series
	reports float64
	means   []float64
}

// Series identifies reports that may be averaged.
type Series struct {
	Job        string
	Generation uint64
	Tuning     bool
}

// Add takes the positive numbers of a report, and returns their means, which are valid until the next call.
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
