package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// place decides on a job that has no intact generation.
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
	all, out := p.candidates(j), p.suspects(j)
	kept := slices.DeleteFunc(slices.Clone(all), func(w Worker) bool { return slices.Contains(out, w.ID) })
	offer := p.offer(j, kept, len(out))
	if len(out) > 0 && j.fit(nil, offer, 0) == nil {
		offer, out = p.offer(j, all, 0), nil // better with a suspect than not at all
	}
	chosen, why := p.choose(j, offer)
	someStayOut := len(out)+len(j.Suspended)+len(j.GuestDeaths) > 0 || j.freeCapacity(p.smallest) == 0
	if chosen == nil && someStayOut { // better with those than not at all
		p.lenient = true
		all := p.candidates(j)
		if more := p.offer(j, all, 0); len(all) > len(kept) || len(all) >= j.maxMembers() || len(more) > len(offer) {
			if last, ready := p.choose(j, more); last != nil {
				chosen, why = last, ready
			}
			out = slices.DeleteFunc(out, func(id string) bool { return slices.ContainsFunc(chosen, func(w Worker) bool { return w.ID == id }) })
		}
		p.lenient = false
	}
	if chosen == nil && p.unrecoverable(j) {
		p.giveUp(j)
		return
	}
	switch {
	case chosen != nil:
		p.launch(j, chosen, out, fault, why)
	case j.Phase.Holds() && p.unwelcome(j) != "":
		p.suspend(j, "because "+p.unwelcome(j))
	case (len(offer) >= p.need(j) || p.share[j.ID] > 0) && p.rewinds(j):
		p.decisions = append(p.decisions, Decision{j.ID, "continues " + j.remaining(), &Rewind{Job: j.ID, Generation: j.Generation}})
	default:
		p.keep(j, nil)
		if j.Turn.Began.IsZero() && !j.Turn.Ended.IsZero() {
			why.text = "suspended, " + why.text
		}
		why.text += p.outdatedNote(j) + p.refused
		if why.Kind == awaitsOtherJobs {
			why.text += "; the others work on other jobs" // WithOccupants continues this
		}
		p.hold(j, fault, why)
		p.lenient = j.freeCapacity(p.smallest) == 0 // the other jobs may hold the memory that j lacks
		p.makeRoom(j)
		p.lenient = false
	}
}

// launch gives j the chosen workers: as members, or by invitation.
func (p *planner) launch(j *Job, chosen []Worker, suspend []string, fault string, why explanation) {
	p.take(j, chosen)
	if members := p.starters(j, chosen); members != nil {
		reason := cmp.Or(fault, why.text)
		if len(suspend) > 0 {
			reason += fmt.Sprintf(", without %s for %s: its neighbours could not exchange data with it", strings.Join(suspend, ", "), j.pause(p.now, suspend))
		}
		op := p.start(j, members, suspend, reason)
		if fault == "" && why.Kind == workersReady {
			op.Cause = p.logged(why.Cause)
		}
	} else {
		late, _ := split(chosen, func(w Worker) bool { return p.finishing(j, w) })
		p.hold(j, fault, explain(otherCause, "waiting for "+names(late)+" to finish a step of another job"))
	}
	p.keep(j, chosen)
}

// offer returns those of the available workers that j may have, and others that jobs lend it. As
// many as are out for a while need no replacement.
func (p *planner) offer(j *Job, available []Worker, out int) []Worker {
	from := slices.Clone(p.permitted(j, available))
	return append(from, p.preemptible(j, len(from)+out)...)
}

// hold records why a job cannot run now, unless the job says so already.
func (p *planner) hold(j *Job, fault string, why explanation) {
	current := j.Reason == why.text || j.Reason == why.text+j.Why().faultNote()
	if fault == "" && j.Phase != Running && current && p.logged(why.Cause).continues(j.Cause) {
		return
	}

	why.Fault = fault
	op := &Hold{Job: j.ID, Generation: j.Generation, Reason: why.text + why.faultNote(), Cause: p.logged(why.Cause), Crashes: p.crashes(j)}
	p.decisions = append(p.decisions, Decision{j.ID, op.Reason, op})
}

// start decides on the next generation, and returns it. Members that are left out become free.
func (p *planner) start(j *Job, chosen []Worker, suspend []string, reason string) *Start {
	members, _ := p.membersAndGuests(j)
	for _, w := range members {
		p.reserve(w, nil)
	}
	p.activate(j)
	last := j.Generation
	for _, w := range chosen {
		last = max(last, w.Joined[j.Key])
	}
	op := &Start{Job: j.ID, Generation: last + 1, Edition: p.editionOf(j), Reason: reason, Suspend: suspend, Orderly: p.sound[j.ID], Turn: p.newTurn(j), Crashes: p.crashes(j)}
	op.Cause = p.logged(Cause{Kind: otherCause})
	op.Died = p.deadMembers(j)
	if floor := j.Floor(); floor != nil && floor.durable() && !p.continues(j, chosen) {
		op.Restore = true
		op.Reason += "; fetches the copy of the checkpoint at " + floor.Cursor.String()
	}
	if len(suspend) > 0 {
		op.SuspendUntil = p.now.Add(j.pause(p.now, suspend))
	}
	for _, m := range j.Members {
		if _, ok := p.alive[m.Worker]; !ok {
			op.Lost = append(op.Lost, m.Worker)
		}
	}
	next := 0
	for _, ranked := range p.priced(j).Arrange(p.describeRing(j, chosen)) {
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

// incompatibleNote names the first workers of View.Incompatible for the reason of a waiting job, or returns "".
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
