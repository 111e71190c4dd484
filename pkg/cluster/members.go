package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Which workers become members of a job's next generation.

// choose picks the members of the next generation from the candidates. If that is
// impossible, it returns nil and what the job waits for.
func (p *planner) choose(j *Job, from []Worker, behind []*Job) (chosen []Worker, reason string) {
	if why := p.limited(j); why != "" && len(from) < j.MinWorkers {
		return nil, why
	}
	if len(from) < j.MinWorkers {
		return nil, fmt.Sprintf("waiting for workers: %d needed, %d free, %d alive", j.MinWorkers, len(from), len(p.alive)) + p.remedy(j) + p.excluded(j) + p.quarantineNote()
	}
	// Workers that other jobs have reserved are taken only to reach the minimum.
	n := len(from)
	for n > j.MinWorkers && p.reserved(from[n-1], behind) {
		n--
	}
	chosen = slices.Clone(from[:min(n, j.maxMembers(), max(p.share[j.ID], j.MinWorkers))])
	floor := j.Floor()
	holder := func(w Worker) bool { return p.holds(j, w) }
	if floor != nil && !slices.ContainsFunc(chosen, holder) && (!floor.durable() || slices.ContainsFunc(from, holder)) {
		i := slices.IndexFunc(from, holder)
		if i < 0 {
			return nil, p.missing(j, floor)
		}
		chosen[len(chosen)-1] = from[i]
	}
	chosen = p.withoutStragglers(j, chosen)
	return chosen, fmt.Sprintf("ready: %d free, %d needed", len(chosen), j.MinWorkers)
}

// missing says what j waits for if none of the workers that it may get has the checkpoint k.
func (p *planner) missing(j *Job, k *Checkpoint) string {
	var absent, busy []string
	holders := slices.Sorted(slices.Values(k.Workers))
	for _, id := range holders {
		if w, ok := p.alive[id]; !ok {
			absent = append(absent, id)
		} else if p.holds(j, w) {
			busy = append(busy, id)
		}
	}
	if len(busy) > 0 {
		return fmt.Sprintf("waiting for %s, which has the checkpoint at %s", strings.Join(append(busy, absent...), " or "), k.Cursor) + p.excluded(j)
	}
	if p.mayRewind(j) {
		return fmt.Sprintf("waiting %s for a worker that has the checkpoint at %s; then the job continues %s", rewindAfter, k.Cursor, j.remaining())
	}
	remedy := "start " + strings.Join(absent, " or ")
	if len(absent) == 0 {
		remedy = "restore the disk of " + strings.Join(holders, " or ")
	}
	return fmt.Sprintf("waiting for a worker that has the checkpoint at %s: %s, or resume the job to continue %s", k.Cursor, remedy, j.remaining())
}

// remedy says why j, which has too few workers, must wait.
func (p *planner) remedy(j *Job) string {
	if missing := j.MinWorkers - len(p.alive); missing > 0 {
		return fmt.Sprintf("; start %d more, or ask for fewer", missing)
	}
	if len(p.intact)+len(p.started) > 0 {
		return "; the others work on other jobs"
	}
	return ""
}

// candidates lists the workers available to j, most preferred first: its own, free ones that hold
// its state, other free ones, and those that jobs behind it in the queue only wait with.
func (p *planner) candidates(j *Job, behind []*Job) []Worker {
	var out []Worker
	add := func(job string, fits func(Worker) bool) {
		first := len(out)
		for _, w := range p.owned[job] {
			if p.usable(j, w) && fits(w) {
				out = append(out, w)
			}
		}
		slices.SortFunc(out[first:], func(a, b Worker) int { return cmp.Compare(a.ID, b.ID) })
	}
	all := func(Worker) bool { return true }
	add(j.ID, all)
	add("", func(w Worker) bool { return p.holds(j, w) })
	add("", func(w Worker) bool { return !p.holds(j, w) })
	first := len(out)
	for _, b := range behind {
		if b.Phase == Waiting {
			add(b.ID, all)
		}
	}
	slices.SortFunc(out[first:], func(a, b Worker) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// usable reports whether the worker may be a member of the job's next generation.
func (p *planner) usable(j *Job, w Worker) bool {
	if !w.Connected || j.Excluded[w.ID] == w.Incarnation && w.Incarnation != "" {
		return false
	}
	if s, ok := j.Suspensions[w.ID]; ok && s.Incarnation != w.Incarnation {
		return true // it restarted
	}
	left := j.Suspended[w.ID].Sub(p.now)
	return p.lenient || left <= 0 || left > maxSuspension // longer than any suspension: set by a leader whose clock was ahead
}

// pause returns how long a worker stays out if it is suspended now.
func (p *planner) pause(j *Job, worker string) time.Duration {
	if s := j.Suspensions[worker]; p.now.Before(s.Until.Add(suspensionReset)) {
		return min(suspension<<min(s.Times, 16), maxSuspension)
	}
	return suspension
}

// holds reports whether w has a state from which j may continue.
func (p *planner) holds(j *Job, w Worker) bool {
	at, ok := w.Held[j.Key]
	floor := j.Floor()
	return ok && (floor == nil || at.Compare(floor.Cursor) >= 0)
}

// reserved reports whether one of the jobs has reserved the worker.
func (p *planner) reserved(w Worker, jobs []*Job) bool {
	owner := p.owner[w.ID]
	return owner != "" && slices.ContainsFunc(jobs, func(j *Job) bool { return j.ID == owner })
}

// unrecoverable reports whether errors of their own keep all workers from j, or all that have its state.
// A worker that is lost may still return and continue the job.
func (p *planner) unrecoverable(j *Job) bool {
	if len(p.alive) < j.MinWorkers && slices.Contains(p.faulty, j.ExcludedFor.Worker) && len(j.Members) == 0 {
		return j.Phase.Holds() // too few workers are left after a rollback
	}
	for _, m := range j.Members {
		if _, ok := p.alive[m.Worker]; !ok {
			return false
		}
	}
	fit := func(id string) bool { w, ok := p.alive[id]; return !ok || j.Excluded[id] != w.Incarnation }
	floor := j.Floor()
	bound := floor != nil && !slices.ContainsFunc(j.Checkpoints, Checkpoint.durable) && !slices.ContainsFunc(floor.Workers, fit)
	for id, w := range p.alive {
		if fit(id) && (!bound || p.holds(j, w)) {
			return false
		}
	}
	return j.Phase.Holds() && j.ExcludedFor.Worker != "" && len(p.alive) > 0
}

// excluded returns a note that names the workers that are alive but excluded from
// the job, or "".
func (p *planner) excluded(j *Job) string {
	var out []string
	for _, id := range slices.Sorted(maps.Keys(j.Excluded)) {
		if w, ok := p.alive[id]; ok && w.Incarnation == j.Excluded[id] {
			out = append(out, id)
		}
	}
	if len(out) == 0 {
		return ""
	}
	return fmt.Sprintf("; excluded after an error: %s; see the job's log, then repair and restart them, or resume the job", strings.Join(out, ", "))
}

// suspects returns the members to leave out for a while: those that two others blame. After
// soleAccuserAttempts attempts without progress, one accuser is enough; if two workers cannot reach each
// other and both complain, one of them must leave. Processes that have ended are none: if such a
// worker returns, nothing is wrong with it.
func (p *planner) suspects(j *Job) []string {
	accusers := map[string]int{}
	for _, b := range j.Blames {
		m, w := j.Member(b.Suspect), p.alive[b.Suspect]
		if m != nil && b.Suspect != b.Worker && w.Connected && w.Incarnation == m.Incarnation {
			accusers[b.Suspect]++
		}
	}
	var out []string
	accused := slices.Sorted(maps.Keys(accusers))
	for _, w := range accused {
		if accusers[w] >= 2 {
			out = append(out, w)
		}
	}
	if len(out) > 0 || len(accused) == 0 {
		return out
	}
	times := func(w string) int {
		if s := j.Suspensions[w]; p.now.Before(s.Until.Add(suspensionReset)) {
			return s.Times
		}
		return 0
	}
	worst := slices.MaxFunc(accused, func(a, b string) int { return cmp.Or(cmp.Compare(times(a), times(b)), cmp.Compare(a, b)) })
	if j.Attempts >= soleAccuserAttempts || j.Attempts >= 1 && times(worst) > 0 {
		return []string{worst}
	}
	return nil
}

// giveUp fails a hopeless job.
func (p *planner) giveUp(j *Job) {
	why, remedy := j.ExcludedFor, "every worker that could continue the job had an error of its own: repair them"
	if slices.Contains(p.faulty, why.Worker) {
		remedy = fmt.Sprintf("workers.min is %d, and %d are left: start another worker", j.MinWorkers, len(p.alive))
	}
	p.decisions = append(p.decisions, Decision{j.ID, "every worker that could continue it had an error: " + why.Error,
		&Fail{Job: j.ID, Generation: j.Generation, Worker: why.Worker, Error: why.Error + "; " + remedy + ", then resume the job"}})
}
