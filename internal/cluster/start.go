package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// place decides what happens to a job that is not running or whose ring has a fault. If possible it starts the job.
// Otherwise it records what the job is waiting for, or suspends, rewinds or fails the job.
func (p *planner) place(j *Job) {
	fault := ""
	if j.Phase == Running {
		fault = p.fault(j)
	}
	if !p.due(j) {
		return
	}
	if w := p.handingOver(j); w != "" {
		p.hold(j, "", explain(awaitsHolder, "waiting for "+w+", which stops, to hand over the state"))
		return
	}
	// First try without the workers that are suspected of having broken the ring.
	all, out := p.candidates(j), p.suspects(j)
	kept := slices.DeleteFunc(slices.Clone(all), func(w Worker) bool { return slices.Contains(out, w.ID) })
	offer := p.offer(j, kept, len(out))
	if len(out) > 0 && j.fit(nil, offer, 0) == nil {
		offer, out = p.offer(j, all, 0), nil // Running with a suspected worker is better than not running at all.
	}
	chosen, why := p.choose(j, offer)
	someStayOut := len(out)+len(j.Suspended)+len(j.GuestDeaths) > 0 || j.freeCapacity(p.smallest) == 0
	// Try again with the workers that the job normally avoids, because that is better than not running at all.
	if chosen == nil && someStayOut {
		p.useLastResort = true
		all := p.candidates(j)
		if more := p.offer(j, all, 0); len(all) > len(kept) || len(all) >= j.maxMembers() || len(more) > len(offer) {
			if last, ready := p.choose(j, more); last != nil {
				chosen, why = last, ready
			}
			out = slices.DeleteFunc(out, func(id string) bool { return slices.ContainsFunc(chosen, func(w Worker) bool { return w.ID == id }) })
		}
		p.useLastResort = false
	}
	if chosen == nil && p.unrecoverable(j) {
		p.giveUp(j)
		return
	}
	switch {
	case chosen != nil:
		p.launch(j, chosen, out, fault, why)
	case j.Phase.Holds() && p.ineligibleMembers(j) != "":
		p.suspend(j, "because "+p.ineligibleMembers(j))
	case (len(offer) >= p.need(j) || p.share[j.ID] > 0) && p.rewinds(j):
		p.decisions = append(p.decisions, Decision{j.ID, "continues " + j.remaining(p.state), &Rewind{Job: j.ID, Generation: j.Generation}})
	default:
		// The job has to wait. Withdraw its invitations, record the reason, and try to free workers for it.
		p.keep(j, nil)
		if j.Turn.Began.IsZero() && !j.Turn.Ended.IsZero() {
			why.text = "suspended, " + why.text
		}
		why.text += p.outdatedNote(j) + p.refused
		if why.Kind == awaitsOtherJobs {
			why.text += "; the others work on other jobs" // Job.WithOccupants appends the list of those jobs to this text.
		}
		p.hold(j, fault, why)
		// When looking for jobs to suspend, also consider workers that have too little free memory now. The jobs to be
		// suspended may be the ones that are using the memory.
		p.useLastResort = j.freeCapacity(p.smallest) == 0
		p.makeRoom(j)
		p.useLastResort = false
	}
}

// launch starts j on the chosen workers. Workers that cannot join right away are invited instead.
func (p *planner) launch(j *Job, chosen []Worker, suspend []string, fault string, why explanation) {
	p.take(j, chosen)
	if members := p.starters(j, chosen); members != nil {
		reason := cmp.Or(fault, why.text)
		if len(suspend) > 0 {
			reason += fmt.Sprintf(", without %s for %s: its neighbours could not exchange data with it", strings.Join(suspend, ", "), j.suspensionTime(p.now, suspend))
		}
		op := p.start(j, members, suspend, reason)
		if fault == "" && why.Kind == workersReady {
			op.Cause = p.logged(why.Cause)
		} else if fault != "" && len(suspend) == 0 { // A suspension outlasts the recovery, so its reason stays visible.
			op.Cause = p.logged(Cause{Kind: otherCause, Fault: fault})
		}
	} else {
		late, _ := split(chosen, func(w Worker) bool { return p.finishing(j, w) })
		p.hold(j, fault, explain(otherCause, "waiting for "+names(late)+" to finish a step of another job"))
	}
	p.keep(j, chosen)
}

// offer returns the workers from which a job may choose. These are the available workers, up to the owner's quota, and
// the workers that other jobs would give up for it.
//
// The last argument is the number of workers that are only temporarily kept out of the job. No workers are taken from
// other jobs to replace them.
func (p *planner) offer(j *Job, available []Worker, out int) []Worker {
	from := slices.Clone(p.permitted(j, available))
	return append(from, p.preemptible(j, len(from)+out)...)
}

// hold adds a [Hold] decision that records why the job cannot run now, unless the same reason is already recorded.
func (p *planner) hold(j *Job, fault string, why explanation) {
	current := j.Reason == why.text || j.Reason == why.text+j.Why().faultNote()
	if fault == "" && j.Phase != Running && current && p.logged(why.Cause).continues(j.Cause) {
		return
	}

	why.Fault = fault
	op := &Hold{Job: j.ID, Generation: j.Generation, Reason: why.text + why.faultNote(), Cause: p.logged(why.Cause), Crashes: p.crashes(j)}
	p.decisions = append(p.decisions, Decision{j.ID, op.Reason, op})
}

// start decides to run j on the chosen workers, and returns the [Start] operation. Previous members that were not
// chosen become free.
func (p *planner) start(j *Job, chosen []Worker, suspend []string, reason string) *Start {
	members, _ := p.membersAndGuests(j)
	for _, w := range members {
		p.reserve(w, nil)
	}
	p.activate(j)
	// After a restore from a backup, workers may have seen a higher generation number than the state has.
	last := j.Generation
	for _, w := range chosen {
		last = max(last, w.Joined[j.Key])
	}
	op := &Start{Job: j.ID, Generation: last + 1, Edition: p.editionOf(j), Reason: reason, Suspend: suspend, Orderly: p.intactIDs[j.ID], Turn: p.newTurn(j), Crashes: p.crashes(j)}
	op.Cause = p.logged(Cause{Kind: otherCause})
	op.Died = p.deadMembers(j)
	if floor := j.Floor(); floor != nil && floor.durable() && !p.continues(j, chosen) {
		op.Restore = true
		op.Reason += "; fetches the copy of the checkpoint at " + floor.Cursor.String()
	}
	if len(suspend) > 0 {
		op.SuspendUntil = p.now.Add(j.suspensionTime(p.now, suspend))
	}
	for _, m := range j.Members {
		if _, ok := p.alive[m.Worker]; !ok {
			op.Lost = append(op.Lost, m.Worker)
		}
	}
	// Package placement decides the order of the ring and how many lanes each worker gets. The lanes are then numbered
	// consecutively.
	next := 0
	for _, ranked := range p.placementJob(j).Arrange(p.describeRing(j, chosen)) {
		w, lanes := p.alive[ranked.ID], make([]int, ranked.Lanes)
		for i := range lanes {
			lanes[i], next = next, next+1
		}
		p.reserve(w, j)
		p.placed[w.ID] = true
		member := Member{Worker: w.ID, Incarnation: w.Incarnation, Address: w.Address, Origin: w.Origin, Lanes: lanes}
		if p.state.Writes(5) {
			member.Release = w.Release
		}
		op.Members = append(op.Members, member)
	}
	p.started[j.ID], p.decisions = op, append(p.decisions, Decision{j.ID, op.Reason, op})
	return op
}

// incompatibleNote returns a suffix for the status message of a waiting job. It lists the first few workers that were
// rejected for their protocol version, and is "" if there are none.
func incompatibleNote(ids []string) string {
	if len(ids) == 0 {
		return ""
	}
	return "; refused for their version: " + firstNames(ids) + " (see lockstep nodes)"
}

// firstNames lists the first few ids in alphabetical order.
func firstNames(ids []string) string {
	const maxNames = 5
	names := strings.Join(slices.Sorted(slices.Values(ids))[:min(len(ids), maxNames)], ", ")
	if len(ids) > maxNames {
		names += " and others"
	}
	return names
}
