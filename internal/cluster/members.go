package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file chooses the workers for a job's next generation, which is the fixed set of workers that train it together.

// soleAccuserAttempts controls when a worker that others blame for breaking the ring is kept out of a job. Normally two
// workers must blame it. After soleAccuserAttempts restarts without progress, one complaint is enough. For a worker
// that was recently kept out already, one complaint is enough after a single restart.
const soleAccuserAttempts = 3

// choose picks the workers on which a job runs next, from a list of candidates in order of preference. If the job
// cannot run on the candidates, choose returns nil and an explanation of what the job is waiting for.
func (p *planner) choose(j *Job, from []Worker) (chosen []Worker, why explanation) {
	need := p.need(j)
	if why := p.unsuitable(j); why != "" {
		return nil, explain(otherCause, why)
	}
	if need == never {
		return nil, explain(AwaitsMemory, p.lacksMemory(j))
	}
	if len(from) < need && j.fit(nil, from, 0) == nil {
		if limit := p.limited(j); limit != "" {
			return nil, explain(otherCause, limit)
		}
		return nil, p.tooFew(j, len(from))
	}
	// Some candidates are reserved by other waiting jobs. Take only as many of those as this job needs to reach its
	// minimum number of workers.
	n := len(from)
	for n > need && p.borrowed(j, from[n-1]) {
		n--
	}
	n = min(n, j.maxMembers(), max(p.share[j.ID], need))
	// The ring must include a worker that holds the training state, unless the job can start without one.
	var holder []Worker
	if i := slices.IndexFunc(from, func(w Worker) bool { return p.holds(j, w) }); i >= 0 {
		holder, from = from[i:i+1], slices.Delete(slices.Clone(from), i, i+1)
	} else if !p.mayStartWithoutState(j) {
		return nil, p.missing(j)
	}
	chosen = j.fit(holder, from, n)
	// The worker with the state may have too little memory, so try without it.
	if chosen == nil && p.mayStartWithoutState(j) {
		chosen = j.fit(nil, from, n)
	}
	if chosen == nil {
		return nil, p.tooFew(j, len(holder)+len(from))
	}
	// Prefer workers that have enough memory free right now, unless the job would then need more workers.
	if roomy := placement.Fit(j.limits(), holder, from, n, j.freeCapacity); roomy != nil && len(roomy) <= n {
		chosen = roomy
	}
	// Let package placement pick the subset of the workers on which the job trains fastest.
	members, others := split(chosen, func(w Worker) bool { return isMember(j, w) })
	ring := p.describeRing(j, slices.Concat(members, others))
	o := placement.Offer{Members: ring[:len(members)], Others: ring[len(members):], Most: len(chosen)}
	if len(members) == 0 && p.allowed(j) > 0 {
		o.Spare = p.contenders(j)
	}
	chosen = p.lookup(p.placementJob(j).Choose(o))
	return chosen, explain(workersReady, fmt.Sprintf("ready: %d free, %d needed", len(chosen), need))
}

// tooFew explains that j is waiting for workers, because the free workers that it could use are too few or too small.
func (p *planner) tooFew(j *Job, free int) explanation {
	needed := fmt.Sprint(p.need(j), " needed")
	if free >= p.need(j) {
		needed = "larger ones needed"
	}
	if free >= p.need(j) || p.need(j) > j.MinWorkers {
		needed += " for the job's memory"
	}
	alive := len(p.alive)
	if p.selective(j) {
		alive = p.suitable(j)
	}
	cause := Cause{Kind: awaitsWorkers, Free: free, Alive: alive}
	text := fmt.Sprintf("%s: %s, %d free, %d alive", p.waitingForWorkers(j), needed, free, alive)
	if missing := j.MinWorkers - len(p.alive); missing > 0 {
		text += fmt.Sprintf("; start %d more, or ask for fewer", missing)
	} else if len(p.started) > 0 || slices.ContainsFunc(p.occupants, func(other *Job) bool { return other != j && (p.intactIDs[other.ID] || len(p.owned[other.ID]) > 0) }) {
		cause.Kind = awaitsOtherJobs
	}
	return explanation{cause, text + p.excluded(j) + p.quarantineNote()}
}

// missing explains what j is waiting for when none of the workers available to it holds its training state.
func (p *planner) missing(j *Job) explanation {
	k := j.Floor()
	if at := p.required(j); at != j.floorCursor() {
		holders, _ := split(p.ranked, func(w Worker) bool { return p.holds(j, w) })
		return explain(awaitsHolder, fmt.Sprintf("waiting for %s, which has the state at %s", names(holders), at))
	}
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
		return explain(awaitsHolder, fmt.Sprintf("waiting for %s, which has the checkpoint at %s", strings.Join(append(busy, absent...), " or "), k.Cursor)+p.excluded(j))
	}
	if p.mayRewind(j) {
		return explain(awaitsCheckpoint, fmt.Sprintf("waiting %s for a worker that has the checkpoint at %s; then the job continues %s", j.rewindAfter(), k.Cursor, j.remaining(p.state)))
	}
	remedy := "start " + strings.Join(absent, " or ")
	if len(absent) == 0 {
		remedy = "restore the disk of " + strings.Join(holders, " or ")
	}
	return explain(awaitsCheckpoint, fmt.Sprintf("waiting for a worker that has the checkpoint at %s: %s, or resume the job to continue %s", k.Cursor, remedy, j.remaining(p.state)))
}

// candidates lists the workers available to j, most preferred first: its members, the workers that it has invited, and
// free workers. Last come workers that other waiting jobs have reserved, if those jobs are behind j in the queue or
// have waited for a long time.
func (p *planner) candidates(j *Job) []Worker {
	members, guests := p.membersAndGuests(j)
	running, restarted := split(members, func(w Worker) bool { return isMember(j, w) })
	unusable := func(w Worker) bool { return !p.usable(j, w) }
	out := append(slices.DeleteFunc(slices.Concat(running, guests, restarted), unusable), p.free(j)...)
	first := len(out)
	for _, b := range p.waiting {
		lends := b != j && !p.active[b.ID] && !p.saving[b.ID] && (p.standings[b].place > p.standings[j].place || p.maySuspend(b))
		if lends && (len(out) < j.maxMembers() || len(p.holding(j)) > 0 && slices.ContainsFunc(b.Members, func(m Member) bool { return p.holding(j)[m.Worker] })) {
			out = append(out, slices.DeleteFunc(p.lendable(b), unusable)...)
		}
	}
	slices.SortFunc(out[first:], p.byRank)
	return out
}

// free lists the free workers that j can use: first those that hold its training state, then the others, fastest first.
// The list ends once it has as many workers as j could take. If differences in the workers' memory matter for j, it
// lists all of them.
func (p *planner) free(j *Job) (out []Worker) {
	if len(p.owned[""]) == 0 {
		return nil
	}
	for id := range p.holding(j) {
		if w := p.alive[id]; p.owner[id] == nil && p.usable(j, w) && p.holds(j, w) {
			out = append(out, w)
		}
	}
	slices.SortFunc(out, p.byRank)
	enough := len(out) + j.maxMembers()
	if least := j.freeCapacity(p.smallest); least*j.MinWorkers < j.Lanes && least < j.capacity(p.roomiest) {
		enough = never
	}
	for _, rank := range p.owned[""] {
		if len(out) >= enough {
			break
		}
		if w := p.ranked[rank]; p.usable(j, w) && !p.holds(j, w) {
			out = append(out, w)
		}
	}
	return out
}

// usable reports whether worker w may be chosen to train j. It must be connected and eligible, must not be kept out of
// the job, and must not be promised to another job.
func (p *planner) usable(j *Job, w Worker) bool {
	if other := p.claimed[w.ID]; other != nil && other != j && p.owner[w.ID] != j {
		return false
	}
	return w.Connected && p.eligible(j, w) && !barred(j, w) && (p.useLastResort || !p.lastResort(j, w))
}

// lastResort reports whether a job should use the given worker only if it cannot run otherwise. That applies to a
// worker that is temporarily kept out of the job, keeps dying, or has too little free memory.
func (p *planner) lastResort(j *Job, w Worker) bool {
	return p.suspended(j, w) || p.keepsDying(j, w) || j.freeCapacity(w) == 0
}

// barred reports whether the current process of worker w can never train j, because it had an error in this job or has
// too little memory.
func barred(j *Job, w Worker) bool {
	return j.Excluded[w.ID] == w.Incarnation && w.Incarnation != "" || j.capacity(w) == 0
}

// borrowed reports whether worker w is reserved by a job other than j, and that other job is waiting rather than
// running.
func (p *planner) borrowed(j *Job, w Worker) bool {
	owner := p.owner[w.ID]
	return owner != nil && owner != j && !p.active[owner.ID]
}

// unrecoverable reports whether j can never continue, because all workers, or all workers that hold its training state,
// were excluded after errors of their own. It returns false while a member is merely lost, because that worker may
// still return and continue the job.
func (p *planner) unrecoverable(j *Job) bool {
	if j.ExcludedFor.Worker == "" {
		return false
	}
	if len(p.alive) < j.MinWorkers && slices.Contains(p.faulty, j.ExcludedFor.Worker) && len(j.Members) == 0 {
		// A faulty worker has caused a rollback, and too few other workers are left to continue the job.
		return j.Phase.Holds()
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
	return j.Phase.Holds() && len(p.alive) > 0
}

// excluded returns a suffix for j's status message that lists the live workers which were excluded from the job after
// an error. It returns "" if there are none.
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

// suspects returns the workers that should be kept out of a job for a while after its ring broke. Normally these are
// the workers that others blame.
//
// If the blamed workers are the only ones that hold the job's training state, they stay in the job. If the ring then
// keeps breaking, the workers without the training state are kept out instead.
func (p *planner) suspects(j *Job) (out []string) {
	out = p.accused(j)
	if len(out) == 0 {
		return nil
	}
	members, _ := p.membersAndGuests(j)
	accused, others := split(members, func(w Worker) bool { return slices.Contains(out, w.ID) })
	if p.continues(j, slices.DeleteFunc(others, func(w Worker) bool { return !p.usable(j, w) })) || !p.continues(j, accused) {
		return out
	}
	out = nil
	for _, w := range members {
		if j.Attempts >= soleAccuserAttempts && !p.holds(j, w) {
			out = append(out, w.ID)
		}
	}
	return out
}

// accused returns the members that at least two other members blame for breaking the ring.
//
// After soleAccuserAttempts restarts without progress, one accuser is enough, because if two workers cannot reach each
// other, one of them has to leave. Complaints about a process that has since ended are ignored: if that worker returns,
// nothing is wrong with it.
func (p *planner) accused(j *Job) []string {
	accusers := map[string]int{}
	for _, b := range j.Blames {
		m, w := j.Member(b.Suspect), p.alive[b.Suspect]
		if m != nil && b.Suspect != b.Worker && w.Connected && w.Incarnation == m.Incarnation && !j.relayMayHaveFailed(b) {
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
	// No worker is blamed by two others. Among the blamed workers, pick the one that has recently been kept out of the
	// job most often.
	times := func(w string) int { return j.recentSuspensions(p.now, w) }
	worst := slices.MaxFunc(accused, func(a, b string) int { return cmp.Or(cmp.Compare(times(a), times(b)), cmp.Compare(a, b)) })
	if j.Attempts >= soleAccuserAttempts || j.Attempts >= 1 && times(worst) > 0 {
		return []string{worst}
	}
	return nil
}

// relayMayHaveFailed reports whether a broken connection between two workers could be the fault of neither worker,
// because their traffic went through a coordinator that may have been lost. After repeated failures it returns false.
func (j *Job) relayMayHaveFailed(b Blame) bool {
	accuser, suspect := j.Member(b.Worker), j.Member(b.Suspect)
	return accuser != nil && accuser.Origin != "" && suspect.Origin != "" && j.Attempts < soleAccuserAttempts
}

// giveUp decides to fail j, because no worker is left that could continue it.
func (p *planner) giveUp(j *Job) {
	why, remedy := j.ExcludedFor, "every worker that could continue the job had an error of its own: repair them"
	if slices.Contains(p.faulty, why.Worker) {
		remedy = fmt.Sprintf("workers.min is %d, and %d are left: start another worker", j.MinWorkers, len(p.alive))
	}
	p.decisions = append(p.decisions, Decision{j.ID, "every worker that could continue it had an error: " + why.Error,
		&Fail{Job: j.ID, Generation: j.Generation, Worker: why.Worker, Error: why.Error + "; " + remedy + ", then resume the job"}})
}
