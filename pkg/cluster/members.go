package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Which workers become members of a job's next generation.

// soleAccuserAttempts is the number of failed attempts after which one accuser is enough. If the
// worker was suspended lately, one attempt is enough.
const soleAccuserAttempts = 3

// choose picks the members of the next generation from the candidates. If that is
// impossible, it returns nil and what the job waits for.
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
	// Workers that waiting jobs have reserved are taken only to reach the minimum.
	n := len(from)
	for n > need && p.borrowed(j, from[n-1]) {
		n--
	}
	n = min(n, j.maxMembers(), max(p.share[j.ID], need))
	var holder []Worker
	if i := slices.IndexFunc(from, func(w Worker) bool { return p.holds(j, w) }); i >= 0 {
		holder, from = from[i:i+1], slices.Delete(slices.Clone(from), i, i+1)
	} else if !p.stateless(j) {
		return nil, p.missing(j)
	}
	if chosen = j.fit(holder, from, n); chosen == nil && p.stateless(j) { // the holder may be too small
		chosen = j.fit(nil, from, n)
	}
	if chosen == nil {
		return nil, p.tooFew(j, len(holder)+len(from))
	}
	if roomy := placement.Fit(j.limits(), holder, from, n, j.freeCapacity); roomy != nil && len(roomy) <= n {
		chosen = roomy
	}
	members, others := split(chosen, func(w Worker) bool { return serves(j, w) })
	ring := p.describeRing(j, slices.Concat(members, others))
	o := placement.Offer{Members: ring[:len(members)], Others: ring[len(members):], Most: len(chosen)}
	if len(members) == 0 && p.allowed(j) > 0 {
		o.Spare = p.contenders(j)
	}
	chosen = p.lookup(p.priced(j).Choose(o))
	return chosen, explain(workersReady, fmt.Sprintf("ready: %d free, %d needed", len(chosen), need))
}

// tooFew says what j waits for if the workers that are free for it are not enough.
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
	} else if len(p.started) > 0 || slices.ContainsFunc(p.occupants, func(other *Job) bool { return other != j && (p.sound[other.ID] || len(p.owned[other.ID]) > 0) }) {
		cause.Kind = awaitsOtherJobs
	}
	return explanation{cause, text + p.excluded(j) + p.quarantineNote()}
}

// missing says what j waits for if none of the workers that it may get has its state.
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
		return explain(awaitsCheckpoint, fmt.Sprintf("waiting %s for a worker that has the checkpoint at %s; then the job continues %s", j.rewindAfter(), k.Cursor, j.remaining()))
	}
	remedy := "start " + strings.Join(absent, " or ")
	if len(absent) == 0 {
		remedy = "restore the disk of " + strings.Join(holders, " or ")
	}
	return explain(awaitsCheckpoint, fmt.Sprintf("waiting for a worker that has the checkpoint at %s: %s, or resume the job to continue %s", k.Cursor, remedy, j.remaining()))
}

// candidates lists the workers available to j, most preferred first: its members, those that it has invited,
// free ones, and those that other jobs only wait with, if they are behind it in the queue or have waited long.
func (p *planner) candidates(j *Job) []Worker {
	members, guests := p.membersAndGuests(j)
	running, restarted := split(members, func(w Worker) bool { return serves(j, w) })
	unusable := func(w Worker) bool { return !p.usable(j, w) }
	out := append(slices.DeleteFunc(slices.Concat(running, guests, restarted), unusable), p.free(j)...)
	first := len(out)
	for _, b := range p.waiting {
		lends := b != j && !p.active[b.ID] && !p.saving[b.ID] && (p.standings[b].place > p.standings[j].place || p.ripe(b))
		if lends && (len(out) < j.maxMembers() || len(p.holding(j)) > 0 && slices.ContainsFunc(b.Members, func(m Member) bool { return p.holding(j)[m.Worker] })) {
			out = append(out, slices.DeleteFunc(p.lendable(b), unusable)...)
		}
	}
	slices.SortFunc(out[first:], p.byRank)
	return out
}

// free lists the free workers that j can use: those that hold its state, then the fastest others. It
// stops at as many as j could take, unless their memory differs.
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
	if least := j.freeCapacity(p.smallest); least*j.MinWorkers < j.Lanes && least < j.capacity(p.ample) {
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

// usable reports whether the worker may be a member of the job's next generation.
func (p *planner) usable(j *Job, w Worker) bool {
	if other := p.claimed[w.ID]; other != nil && other != j && p.owner[w.ID] != j {
		return false
	}
	return w.Connected && p.welcome(j, w) && !barred(j, w) && (p.lenient || !p.lastResort(j, w))
}

// lastResort reports whether j takes w only if it cannot run otherwise.
func (p *planner) lastResort(j *Job, w Worker) bool {
	return p.suspended(j, w) || p.keepsDying(j, w) || j.freeCapacity(w) == 0
}

// barred reports whether this process of a worker can never train j: it had an error, or has too little memory.
func barred(j *Job, w Worker) bool {
	return j.Excluded[w.ID] == w.Incarnation && w.Incarnation != "" || j.capacity(w) == 0
}

// borrowed reports whether another job, which waits, has reserved the worker.
func (p *planner) borrowed(j *Job, w Worker) bool {
	owner := p.owner[w.ID]
	return owner != nil && owner != j && !p.active[owner.ID]
}

// unrecoverable reports whether errors of their own keep all workers from j, or all that have its state.
// A worker that is lost may still return and continue the job.
func (p *planner) unrecoverable(j *Job) bool {
	if j.ExcludedFor.Worker == "" {
		return false
	}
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
	return j.Phase.Holds() && len(p.alive) > 0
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

// suspects returns the members to leave out for a while: the accused ones, unless only they have the job's
// state. If that keeps the ring broken, the members that lack the state leave instead.
func (p *planner) suspects(j *Job) (out []string) {
	if out = p.accused(j); len(out) == 0 {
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

// accused returns the members that two others blame. After
// soleAccuserAttempts attempts without progress, one accuser is enough; if two workers cannot reach each
// other and both complain, one of them must leave. Processes that have ended are none: if such a
// worker returns, nothing is wrong with it.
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
	times := func(w string) int { return j.strikes(p.now, w) }
	worst := slices.MaxFunc(accused, func(a, b string) int { return cmp.Or(cmp.Compare(times(a), times(b)), cmp.Compare(a, b)) })
	if j.Attempts >= soleAccuserAttempts || j.Attempts >= 1 && times(worst) > 0 {
		return []string{worst}
	}
	return nil
}

// relayMayHaveFailed reports whether a blame may be due to the loss of a coordinator that relayed between the two
// workers. That does not explain repeated failures.
func (j *Job) relayMayHaveFailed(b Blame) bool {
	accuser, suspect := j.Member(b.Worker), j.Member(b.Suspect)
	return accuser != nil && accuser.Origin != "" && suspect.Origin != "" && j.Attempts < soleAccuserAttempts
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
