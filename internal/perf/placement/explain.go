package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// slowFactor is how many times longer than estimated a step must take for the job to count as slow.
	slowFactor = 3
	// minSlowStep is the shortest step time, in seconds, at which a job can be reported as slow. For shorter steps the
	// estimate is too inaccurate.
	minSlowStep = 0.1
)

// changeTo describes the move from a job's current set of workers to a new set, including its reason. The last two
// arguments are the step times before and after the move, in seconds.
func (j *Job) changeTo(ring, next []Worker, now, then float64) *Change {
	took := func(w Worker) float64 { return float64(w.Lanes) / w.Pace }
	byTime := func(a, b Worker) int { return cmp.Compare(took(a), took(b)) }
	left, slow, fast := without(ring, next), slices.MaxFunc(ring, byTime), slices.MinFunc(next, byTime)
	c := &Change{Leave: ids(left), Fewer: len(without(left, j.stragglers(ring))) > 0}
	switch names := strings.Join(c.Leave, ", "); {
	case c.Fewer:
		c.Reason = fmt.Sprintf("the job is faster without %s: %s", names, j.compare(now, len(ring), then, len(next)))
	case len(left) > 0:
		c.Reason = fmt.Sprintf("the job is faster without %s, at %.3g records per second while %s processes %.3g", names, left[0].Pace, fast.ID, fast.Pace)
	default:
		c.Reason = fmt.Sprintf("lanes move to faster workers: %s took %.1f times as long as %s", slow.ID, took(slow)/took(fast), fast.ID)
	}
	return c
}

func (j *Job) compare(now float64, workers int, then float64, others int) string {
	noun := "workers"
	if workers == 1 {
		noun = "worker"
	}
	return fmt.Sprintf("a step takes about %.3g s on %d %s and %.3g s on %d, with links of %s", now, workers, noun, then, others, Rate(j.Link.BitsPerSecond))
}

// Declines explains why a running job takes none of the additional workers on offer, or returns "" if [Job.Grow] adds
// some. The last argument describes how the link bandwidth was determined, and appears in the message.
func (j *Job) Declines(o Offer, source string) string {
	n, all := len(o.Members), j.paced(slices.Concat(o.Members, o.Others))
	fast := without(all[n:], j.stragglers(all))
	largest := Fit(j.Limits, all[:n], fast, o.Most, capacity)
	endless := *j
	endless.Cost.Steps = 0
	switch {
	case n == 0 || len(j.Grow(o)) > n:
		return ""
	case len(fast) == 0:
		return "the job is faster without such slow workers"
	case len(largest) <= n:
		return "too little memory for this job"
	case len(endless.Grow(o)) > n:
		return "the remaining steps would not repay the pause for a change"
	}
	now, then := j.price(all[:n]), j.price(largest)
	if now.Compute < Margin*then.Compute {
		return fmt.Sprintf("each worker takes whole lanes, and %d workers would compute the job's %d hardly sooner than %d", len(largest), j.Lanes, n)
	}
	return fmt.Sprintf("communication would take the time that more workers save: %s (%s)", j.compare(now.Seconds(), n, then.Seconds(), len(largest)), source)
}

// Slow returns a message that identifies the machine or link to blame if a ring is far slower than the initial
// estimate. Otherwise it returns "".
//
// Shared or busy cores are reported even if the estimate holds, since it rests on speeds that the workers may have
// measured on the same busy cores.
func (j *Job) Slow(ring []Worker) string {
	contention, _ := Contention(ring)
	if j.Cost.Forward == 0 || !timed(ring) {
		return contention
	}
	plain := Job{Cost: j.Cost, Limits: j.Limits, Link: AssumedLink(j.Cost.Plan)}
	expected, last, first := plain.price(ring), slices.MinFunc(ring, byWaiting), slices.MaxFunc(ring, byWaiting)
	if last.Step < max(minSlowStep, slowFactor*expected.Seconds()) {
		return contention
	}
	text := fmt.Sprintf("a step takes %.3g s instead of the estimated %.3g s, because ", last.Step, expected.Seconds())
	switch {
	case !local(ring) && last.Wait-expected.Wait > last.Step-last.Wait-expected.Compute-expected.Update:
		return text + slowLinks(ring, Rate(plain.rateFor(ring, last.Wait)))
	case contention != "":
		return text + "of " + contention
	case len(ring) > 1 && SimilarSpeed*(1-last.Wait/last.Step) < 1-first.Wait/first.Step:
		return text + "all its workers are slow; `lockstep workers` shows what takes their time"
	}
	return text + last.ID + " is slow; check what else runs on that machine, and `lockstep workers`"
}

// slowLinks returns a message about the ring's slow network. It names the link with the slowest probe if that link
// stands out.
func slowLinks(ring []Worker, rate string) string {
	var times []time.Duration
	for i, w := range ring {
		times = append(times, w.Probes[ring[(i+1)%len(ring)].ID])
	}
	if i := slices.Index(times, slices.Max(times)); len(ring) == 2 || slices.Min(times) > 0 && times[i] >= slowLink*slices.Min(times) {
		return fmt.Sprintf("the link from %s to %s reaches only about %s", ring[i].ID, ring[(i+1)%len(ring)].ID, rate)
	}
	return "the links between its workers reach only about " + rate
}

// Rate formats a measured link rate with three digits.
func Rate(bitsPerSecond float64) string {
	if bitsPerSecond >= 995e6 {
		return fmt.Sprintf("%.3g Gbit/s", bitsPerSecond/1e9)
	}
	return fmt.Sprintf("%.3g Mbit/s", bitsPerSecond/1e6)
}
