package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// clientSchedule says what happens at the end of each epoch of a job with a callback.
type clientSchedule struct {
	workers  int
	settings []string // of the job; they do not change its result
	epochs   [epochs]absence
}

// absence is the time in which a client keeps its job waiting. The zero value is a quick callback.
type absence struct {
	kind      absenceKind
	meanwhile []incident
	after     []incident // as soon as the callback has returned
}

type absenceKind string

const (
	sleeps        absenceKind = "sleeps in its callback"
	offline       absenceKind = "loses its network in its callback"
	vanishes      absenceKind = "is killed in its callback"
	vanishesEarly absenceKind = "is killed before its callback"
)

// incident is something that happens to the cluster.
type incident struct {
	name string
	play func(*clientRun)
}

// longAbsence exceeds every timeout that concerns clients.
const longAbsence = 11 * time.Minute

func rivalJob(priority int) incident {
	return incident{fmt.Sprint("a job of priority ", priority), func(r *clientRun) { r.yieldsTo(r.submitRival(priority)) }}
}

func leaderLostInPreemption(after time.Duration) incident {
	return incident{fmt.Sprintf("an urgent job, and %s later a lost leader", after), func(r *clientRun) {
		id := r.submitRival(1)
		time.Sleep(after)
		r.loseLeader()
		r.yieldsTo(id)
	}}
}

func leaderLoss() incident { return incident{"a lost leader", (*clientRun).loseLeader} }

func coordinatorOutage(lasts time.Duration) incident {
	return incident{fmt.Sprint("no coordinator for ", lasts), func(r *clientRun) { r.outage(lasts) }}
}

func workerRestart(number int) incident {
	f := fault{who: fmt.Sprint("w", number)}
	return incident{"a restart of " + f.who, func(r *clientRun) {
		r.kill(f)
		r.restart(f)
	}}
}

func quietTime(lasts time.Duration) incident {
	return incident{fmt.Sprint("nothing for ", lasts), func(*clientRun) { time.Sleep(lasts) }}
}

// newClientSchedule returns the schedule of a seed.
func newClientSchedule(seed uint64) clientSchedule {
	r := rand.New(rand.NewPCG(seed, 9))
	s := clientSchedule{workers: 1 + r.IntN(3)}
	s.settings = [][]string{nil, {noCheckpoints}, {fmt.Sprint("workers.min=", s.workers)}}[r.IntN(3)]

	draw := func(n int) (drawn []incident) {
		for range n {
			lasts := time.Duration(1+r.IntN(60)) * time.Second
			if r.IntN(10) == 0 {
				lasts = longAbsence
			}
			all := []incident{
				rivalJob(-1), rivalJob(0), rivalJob(1), leaderLostInPreemption(time.Millisecond << r.IntN(12)),
				leaderLoss(), coordinatorOutage(lasts), workerRestart(1 + r.IntN(s.workers)), quietTime(lasts),
			}
			drawn = append(drawn, all[r.IntN(len(all))])
		}
		return drawn
	}
	for i := range s.epochs {
		a := &s.epochs[i]
		a.kind = []absenceKind{"", sleeps, offline, vanishes, vanishesEarly}[r.IntN(5)]
		if a.kind != "" {
			a.meanwhile = draw(r.IntN(4))
		}
		a.after = draw(r.IntN(2))
	}
	return s
}
