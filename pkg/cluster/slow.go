package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// slowFactor is how many times longer than estimated a step must take for the job to count as slow.
	slowFactor = 3
	// minSlowStep is the time of a step, in seconds, below which the estimate is too poor to blame anything.
	minSlowStep = 0.1
)

// Slow maps the ids of the running jobs that are far slower than their estimate to the machine or link that is the
// cause. The estimate counts on the speeds that the workers measured when they started, and on the planned link or assumedLink.
func Slow(s *State, v View) map[string]string {
	p, slow := newPlanner(s, v), map[string]string{}
	for _, j := range p.jobs {
		if j.Phase != Running || j.Cost.Forward == 0 || p.fault(j) != "" {
			continue
		}
		if why := p.slow(j); why != "" {
			slow[j.ID] = why
		}
	}
	return slow
}

func (p *planner) slow(j *Job) string {
	members := p.measured(j)
	if members == nil {
		return ""
	}
	waiting, _ := trained(members)
	n := members[0].Network
	step, expected := n.Time.Seconds()/float64(max(n.Steps, 1)), estimate(j, members, 1, cmp.Or(j.Cost.Plan.BitsPerSecond, assumedLink))
	if step < max(minSlowStep, slowFactor*expected.Seconds()) {
		return ""
	}
	text := fmt.Sprintf("a step takes %.3g s instead of the estimated %.3g s, because ", step, expected.Seconds())
	if wait := float64(waiting * step); together(members) < len(members) && wait-expected.Wait > step-wait-expected.Compute-expected.Update {
		return text + slowLinks(j, members, wait)
	}
	return text + slowMachine(members)
}

// slowMachine names the member for which the others wait.
func slowMachine(members []Worker) string {
	idle := func(w Worker) float64 { return w.Network.Waiting.Seconds() / w.Network.Time.Seconds() }
	byIdle := func(a, b Worker) int { return cmp.Compare(idle(a), idle(b)) }
	slowest, fastest := slices.MinFunc(members, byIdle), slices.MaxFunc(members, byIdle)
	if len(members) > 1 && 1-idle(slowest) < minRebalanceSpeedup*(1-idle(fastest)) {
		return "all its workers are slow; `lockstep workers` shows what takes their time"
	}
	return slowest.ID + " is slow; check what else runs on that machine, and `lockstep workers`"
}

// slowLinks names the link of the ring whose probes take longest, if it stands out.
func slowLinks(j *Job, members []Worker, wait float64) string {
	var times []time.Duration
	for i, w := range members {
		times = append(times, w.Network.Probes[members[(i+1)%len(members)].ID])
	}
	rate, i := bitRate(explain(j, members, 1, wait)), slices.Index(times, slices.Max(times))
	if len(members) == 2 || slices.Min(times) > 0 && times[i] >= slowLink*slices.Min(times) {
		return fmt.Sprintf("the link from %s to %s reaches only about %s", members[i].ID, members[(i+1)%len(members)].ID, rate)
	}
	return "the links between its workers reach only about " + rate
}
