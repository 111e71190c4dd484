package placement

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Seconds returns the time of a whole job on n equal workers. It is bit-identical on all machines.
func Seconds(c cost.Job, each cost.Worker, n int, link cost.Link) float64 {
	return c.Seconds(slices.Repeat([]cost.Worker{each}, n), link) + c.Start(n, link)
}

// Predict simulates how the scheduler would run the job on a number of idle, identical machines, whose real link is
// j.Link. It returns the number of machines that the job ends up using, or 0 if they cannot run it, and the total time
// in seconds. As in the scheduler, the job starts with AssumedLink, and is resized once it has measured the real link.
func (j *Job) Predict(each cost.Worker, capacity, machines int) (workers int, seconds float64) {
	o := Offer{Most: min(machines, j.Max)}
	for i := range o.Most {
		id := strconv.Itoa(i)
		o.Others = append(o.Others, Worker{Worker: each, ID: id, Machine: id, Capacity: capacity})
	}
	assumed := *j
	assumed.Link = AssumedLink(j.Cost.Plan)
	first := assumed.Choose(o)
	if first == nil {
		return 0, 0
	}
	now, late := j.price(first).Seconds(), *j
	late.Done = int64(settleSeconds/now) + settleSteps
	// A single worker has no link to measure. The job therefore runs alone for the duration AssumeFor, and then tries
	// more workers on the assumption of fast links (FastRate).
	if len(first) == 1 {
		assumed.Link.BitsPerSecond = FastRate
		late.Link, late.Done, o.Most = assumed.Link, max(int64(AssumeFor.Seconds()/now), AssumeSteps), len(assumed.Choose(o))
	}
	last := j.Choose(o)
	seconds, done := Seconds(j.Cost, each, len(first), j.Link), float64(late.Done)/float64(j.Cost.Steps)
	if done >= 1 || !late.pays(now, j.price(last).Seconds(), late.CopySeconds()) {
		return len(first), seconds
	}
	return len(last), float64(done*seconds) + j.CopySeconds() + float64((1-done)*Seconds(j.Cost, each, len(last), j.Link))
}

// DivideCores returns how many worker processes should share the cores of one machine to compute a step fastest. It
// tries each number of workers up to the given maximum, unless the callback rejects it. Each worker has the given
// number of threads, or an equal share of the cores if that is 0. Extra workers occupy no extra machine, so any speedup
// counts, however small.
func DivideCores(c cost.Job, cores, threads, most int, allowed func(workers, threads int) bool) int {
	seconds := func(n int) float64 {
		return c.Step(slices.Repeat([]cost.Worker{{Threads: cmp.Or(threads, cores/n)}}, n), cost.Link{}).Compute
	}
	best := 1
	for n := 2; n <= min(most, cores/max(threads, 1)); n++ {
		if allowed(n, cmp.Or(threads, (cores+n-1)/n)) && seconds(n) < seconds(best)*(1-1e-6) {
			best = n
		}
	}
	return best
}
