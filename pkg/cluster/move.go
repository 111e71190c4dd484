package cluster

import (
	"fmt"
	"slices"
)

// How a running job moves to a single worker that has joined or become free, and is faster than its members.
//
// That worker lacks the state, so grow invites it like any other. Once the larger ring has measured itself, downsize or
// goAlone lets the others leave. If the measurement contradicts the estimate, the worker leaves instead, and
// straggles or staysAlone delays the next attempt.

// minMoveSpeedup is the estimated speed-up for which a job moves.
const minMoveSpeedup = 1.07

// destination returns the free or invited worker on which j alone would be faster than on the members, and than on any one
// of them, if the remaining steps gain more than the move takes. Otherwise it returns nil.
func (p *planner) destination(j *Job, members, guests []Worker) []Worker {
	if !p.mayBeAlone(j) || p.staysAlone(j) || len(guests)+len(p.owned[""]) == 0 {
		return nil
	}
	fits := func(w Worker) bool { return roomOf(j, []Worker{w}).holds(j) && !p.straggles(j, members, w) }
	alone := func(w Worker) float64 { return p.seconds(j, []Worker{w}) }
	guests, _ = split(guests, func(w Worker) bool { return p.usable(j, w) && fits(w) })
	var best []Worker
	_, seconds := p.bestAlone(j, members, alone)
	seconds /= minAloneSpeedup
	for _, w := range append(guests, p.contenders(j, fits)...) {
		if s := alone(w); s < seconds {
			best, seconds = []Worker{w}, s
		}
	}
	ring, now := slices.Concat(members, best), p.seconds(j, members)
	if together(ring) == len(ring) || best == nil || now < minMoveSpeedup*seconds {
		return nil
	}
	rate, _ := p.link(j)
	move := 2*rebalanceAfter.Seconds() + float64(steadySteps*p.seconds(j, ring)) + 8*j.Cost.StateBytes/min(rate, assumedLink)
	if j.stepsLeft()*(now-seconds) < move {
		return nil
	}
	return best
}

// makeRoomToMove lets the slowest member leave if j has as many as it may, and would invite a destination otherwise.
func (p *planner) makeRoomToMove(j *Job) {
	members, guests := p.membersAndGuests(j)
	if p.started[j.ID] != nil || len(members) < 2 || len(members) != min(j.maxMembers(), p.allowed(j)) {
		return
	}
	kept, left := members[:len(members)-1], members[len(members)-1]
	if to := p.destination(j, members, guests); to != nil && p.suffice(j, kept) && p.destination(j, kept, guests) != nil {
		p.start(j, kept, nil, fmt.Sprintf("%s makes room for %s, which is faster alone", left.ID, to[0].ID))
	}
}
