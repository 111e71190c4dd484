package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// A worker whose process keeps dying is kept out of the job with exponential backoff, and the job gets a warning.
// Deaths count both while the worker is a member and while it is a guest, which means that it is invited and prepares
// to join. A job that cannot run without the worker still takes it.
//
// The deaths are forgiven once the worker has trained as a member for a while. A machine that is only preempted now and
// then can therefore return at once.
//
// In log versions before deathsVersion, only the deaths of guests count, and they are forgotten when the worker becomes
// a member.

const (
	// deathsVersion is the version of the Raft log format that introduced Start.Died, the list of a job's workers whose
	// processes have died.
	deathsVersion = 7
	// warnDeaths is the number of times that a worker's process must die before the worker is kept out of the job and
	// the job gets a warning.
	warnDeaths = 2
	// A worker's earlier deaths are forgiven once it has trained for at least survivalTime and at least survivalSteps
	// steps.
	survivalTime, survivalSteps = time.Minute, 20
	// For jobs with slow steps, a worker's earlier deaths are also forgiven after longSurvival, provided that it has
	// done longSurvivalSteps steps.
	longSurvival, longSurvivalSteps = 10 * time.Minute, 3
)

// guestDied reports whether a worker that was invited to join the job has died: the process that received the
// invitation has ended without notice.
func (p *planner) guestDied(j *Job, i Invitation) bool {
	return p.alive[i.Worker].Incarnation != i.Incarnation && p.died(j, Member{Worker: i.Worker, Incarnation: i.Incarnation})
}

// deadMembers returns the ids of j's members whose processes have ended without notice. The result goes into
// Start.Died.
func (p *planner) deadMembers(j *Job) (ids []string) {
	for _, m := range j.Members {
		if j.Phase.Holds() && p.state.Writes(deathsVersion) && p.died(j, m) {
			ids = append(ids, m.Worker)
		}
	}
	return ids
}

// keepsDying reports whether a worker must stay out of a job for now, because the worker's process has died in this job
// before.
func (p *planner) keepsDying(j *Job, w Worker) bool {
	s, ok := j.GuestDeaths[w.ID]
	if !ok || s.Incarnation == w.Incarnation { // If the same process is back, it had only lost its connection.
		return false
	}

	// The worker may have died again without that being recorded yet, so also check its membership and its invitation.
	if m := j.Member(w.ID); m != nil && j.Phase.Holds() {
		return j.Phase == Running && p.died(j, *m) && !j.survived(w.ID)
	}
	i := j.Invitation(w.ID)
	return p.lasts(j, s.Until) || i != nil && p.guestDied(j, *i)
}

// survived reports whether the member with the given id has trained for so long that its earlier deaths no longer
// count.
func (j *Job) survived(id string) bool {
	trained := j.Timing.At.Sub(j.GuestDeaths[id].Until.Add(j.Timing.Startup))
	enough := min(j.atLeast(survivalTime, survivalSteps), j.atLeast(longSurvival, longSurvivalSteps))
	return j.Phase.Holds() && j.Member(id) != nil && trained >= enough
}

// recordDeaths counts one more process death for each of the given workers, and extends the time for which that worker
// stays out of the job.
func (j *Job) recordDeaths(s *State, c Command, died []Invitation) {
	// Carry over only the earlier deaths that still count.
	deaths, warn := map[string]Suspension{}, false
	for id, d := range j.GuestDeaths {
		if (j.remembers(d, c.At) || j.Invitation(id) != nil) && (!s.Writes(deathsVersion) || !j.survived(id)) {
			deaths[id] = d
		}
	}

	// When an entry of an older log version is replayed, use the backoff and the warning of that version, so that the
	// replay gives the same state.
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

// recordMemberDeaths records which of the job's previous workers have died, when the job restarts on a new set of
// workers. If a worker that died earlier joins the job again, it also records the time of the worker's return.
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
		case known && !isMember(j, Worker{ID: m.Worker, Incarnation: m.Incarnation}):
			// Record when the worker returned. Job.survived later uses this to tell how long the worker has been
			// training.
			d.Until = c.At
			deaths[m.Worker] = d
		}
	}
	j.setDeaths(deaths)
}

func (j *Job) setDeaths(deaths map[string]Suspension) {
	j.GuestDeaths = deaths
	if len(deaths) == 0 {
		j.GuestDeaths = nil // Use nil for an empty map, so that the job equals its copy restored from a snapshot.
	}
}

// deathBackoff returns how long a worker stays out of the job after its process has died for the nth time.
func (j *Job) deathBackoff(n int) time.Duration {
	if n < warnDeaths {
		return 0
	}
	return j.backoff(suspension, suspensionSteps, n-warnDeaths)
}

// dying lists the workers that have died at least n times, and have not trained long enough since then for their deaths
// to be forgiven.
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

// oldGuestWarning returns the warning about dying workers that log versions before deathsVersion record as an event.
// Replaying such a log must give the same state, so the text must not change.
func (j *Job) oldGuestWarning() string {
	return fmt.Sprintf("workers died repeatedly while they prepared to join this job (%s), and are invited less often; "+
		"they may be out of memory: check their logs and `dmesg`", suggest.Shortened(j.dying(warnCrashes)))
}
