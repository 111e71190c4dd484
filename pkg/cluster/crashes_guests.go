package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// A worker that dies while it is invited (a guest) does not fail the job, whose members train on. It is invited
// again with exponential backoff, and the job gets a warning. A job that cannot run without it takes it as a member.

// guestDied reports whether the invited process has ended without notice.
func (p *planner) guestDied(j *Job, i Invitation) bool {
	return p.alive[i.Worker].Incarnation != i.Incarnation && p.died(j, Member{Worker: i.Worker, Incarnation: i.Incarnation})
}

// diesAsGuest reports whether w must stay out of j now, because its earlier processes died while they were invited.
func (p *planner) diesAsGuest(j *Job, w Worker) bool {
	s, ok := j.GuestDeaths[w.ID]
	if !ok || s.Incarnation == w.Incarnation { // it was only cut off
		return false
	}
	i := j.Invitation(w.ID)
	return p.lasts(j, s.Until) || i != nil && p.guestDied(j, *i) // the last death may not be recorded yet
}

// guestsDied records deaths of invited workers.
func (j *Job) guestsDied(c Command, died []Invitation) {
	if j.forgetGuestDeaths(c.At, nil); len(died) == 0 {
		return
	}
	deaths, warn := map[string]Suspension{}, false
	maps.Copy(deaths, j.GuestDeaths)
	for _, i := range died {
		if s := deaths[i.Worker]; s.Incarnation != i.Incarnation {
			times := s.Times + 1
			deaths[i.Worker] = Suspension{Incarnation: i.Incarnation, Times: times, Until: c.At.Add(j.lossBackoff(times))}
			warn = warn || times == warnCrashes
		}
	}
	if j.GuestDeaths = deaths; warn {
		j.log(c.At, c.Node, "warning: %s", j.guestWarning())
	}
}

// forgetGuestDeaths forgets the deaths of workers that become members, and old deaths of those that are not invited.
func (j *Job) forgetGuestDeaths(now time.Time, members []Member) {
	j.GuestDeaths = maps.Clone(j.GuestDeaths)
	maps.DeleteFunc(j.GuestDeaths, func(id string, s Suspension) bool { return !j.remembers(s, now) && j.Invitation(id) == nil })
	for _, m := range members {
		delete(j.GuestDeaths, m.Worker)
	}
	if len(j.GuestDeaths) == 0 {
		j.GuestDeaths = nil // as after a snapshot
	}
}

func (j *Job) guestWarning() string {
	workers := slices.DeleteFunc(slices.Sorted(maps.Keys(j.GuestDeaths)), func(id string) bool { return j.GuestDeaths[id].Times < warnCrashes })
	if len(workers) == 0 {
		return ""
	}
	return fmt.Sprintf("workers died repeatedly while they prepared to join this job (%s), and are invited less often; "+
		"they may be out of memory: check their logs and `dmesg`", suggest.Shortened(workers))
}
