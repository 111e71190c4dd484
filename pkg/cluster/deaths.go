package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// A worker that keeps dying stays out of the job with exponential backoff, whether it dies while it is invited
// (a guest) or as a member, and the job gets a warning. A job that cannot run without the worker takes it nevertheless.
// The deaths are forgiven once it has survived as a member, so a preemptible machine returns at once.
//
// Before deathsVersion, only the deaths of guests count, and they are forgotten when the worker becomes a member.

const (
	// deathsVersion is the log version that has Start.Died.
	deathsVersion = 7
	// warnDeaths is the number of deaths from which a worker stays out, and the job has a warning.
	warnDeaths = 2
	// A member has survived once it has trained for survivalTime, and at least survivalSteps.
	survivalTime, survivalSteps = time.Minute, 20
	// If these take longer than longSurvival, that time and longSurvivalSteps are enough.
	longSurvival, longSurvivalSteps = 10 * time.Minute, 3
)

// guestDied reports whether the invited process has ended without notice.
func (p *planner) guestDied(j *Job, i Invitation) bool {
	return p.alive[i.Worker].Incarnation != i.Incarnation && p.died(j, Member{Worker: i.Worker, Incarnation: i.Incarnation})
}

// deadMembers returns Start.Died for the next generation of j.
func (p *planner) deadMembers(j *Job) (ids []string) {
	for _, m := range j.Members {
		if j.Phase.Holds() && p.state.Writes(deathsVersion) && p.died(j, m) {
			ids = append(ids, m.Worker)
		}
	}
	return ids
}

// keepsDying reports whether w must stay out of j now, because its earlier processes have died.
func (p *planner) keepsDying(j *Job, w Worker) bool {
	s, ok := j.GuestDeaths[w.ID]
	if !ok || s.Incarnation == w.Incarnation { // it was only cut off
		return false
	}

	// The last death may not be recorded yet.
	if m := j.Member(w.ID); m != nil && j.Phase.Holds() {
		return j.Phase == Running && p.died(j, *m) && !j.survived(w.ID)
	}
	i := j.Invitation(w.ID)
	return p.lasts(j, s.Until) || i != nil && p.guestDied(j, *i)
}

// survived reports whether a member has trained for so long that its earlier deaths no longer count.
func (j *Job) survived(id string) bool {
	trained := j.Timing.At.Sub(j.GuestDeaths[id].Until.Add(j.Timing.Startup))
	enough := min(j.atLeast(survivalTime, survivalSteps), j.atLeast(longSurvival, longSurvivalSteps))
	return j.Phase.Holds() && j.Member(id) != nil && trained >= enough
}

// recordDeaths extends the backoff of the workers whose processes have died.
func (j *Job) recordDeaths(s *State, c Command, died []Invitation) {
	deaths, warn := map[string]Suspension{}, false
	for id, d := range j.GuestDeaths {
		if (j.remembers(d, c.At) || j.Invitation(id) != nil) && (!s.Writes(deathsVersion) || !j.survived(id)) {
			deaths[id] = d
		}
	}

	backoff, warnAt, warning := j.deathBackoff, warnDeaths, j.deathWarning
	if !s.Writes(deathsVersion) {
		backoff, warnAt, warning = j.lossBackoff, warnCrashes, j.oldGuestWarning
	}
	for _, i := range died {
		if d := deaths[i.Worker]; d.Incarnation != i.Incarnation {
			times := d.Times + 1
			deaths[i.Worker] = Suspension{Incarnation: i.Incarnation, Times: times, Until: c.At.Add(backoff(times))}
			warn = warn || times == warnAt
		}
	}

	j.setDeaths(deaths)
	if warn {
		j.log(c.At, c.Node, "warning: %s", warning())
	}
}

// recordMemberDeaths records the deaths that o names, and when workers that had died become members again.
func (j *Job) recordMemberDeaths(s *State, c Command, o *Start) {
	var died []Invitation
	for _, m := range j.Members {
		if slices.Contains(o.Died, m.Worker) {
			died = append(died, Invitation{Worker: m.Worker, Incarnation: m.Incarnation})
		}
	}
	j.recordDeaths(s, c, died)

	deaths := maps.Clone(j.GuestDeaths)
	for _, m := range o.Members {
		d, known := deaths[m.Worker]
		switch {
		case !s.Writes(deathsVersion):
			delete(deaths, m.Worker)
		case known && !serves(j, Worker{ID: m.Worker, Incarnation: m.Incarnation}):
			d.Until = c.At // survived counts from here
			deaths[m.Worker] = d
		}
	}
	j.setDeaths(deaths)
}

func (j *Job) setDeaths(deaths map[string]Suspension) {
	j.GuestDeaths = deaths
	if len(deaths) == 0 {
		j.GuestDeaths = nil // as after a snapshot
	}
}

// deathBackoff returns how long a worker stays out after its nth death.
func (j *Job) deathBackoff(n int) time.Duration {
	if n < warnDeaths {
		return 0
	}
	return j.backoff(suspension, suspensionSteps, n-warnDeaths)
}

// dying lists the workers that have died at least n times, and have not survived since.
func (j *Job) dying(n int) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(j.GuestDeaths)), func(id string) bool { return j.GuestDeaths[id].Times < n || j.survived(id) })
}

func (j *Job) deathWarning() string {
	workers := j.dying(warnDeaths)
	if len(workers) == 0 {
		return ""
	}
	return fmt.Sprintf("workers keep dying (%s), and stay out of this job for longer each time, unless it needs them; "+
		"they may be out of memory: check their logs and `dmesg`", suggest.Shortened(workers))
}

// oldGuestWarning is part of an event in logs before deathsVersion, so its text must not change.
func (j *Job) oldGuestWarning() string {
	return fmt.Sprintf("workers died repeatedly while they prepared to join this job (%s), and are invited less often; "+
		"they may be out of memory: check their logs and `dmesg`", suggest.Shortened(j.dying(warnCrashes)))
}
