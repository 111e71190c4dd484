package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// A job that kills its workers gets a warning, and then fails.
//
// A crash is a generation that ends because a member vanished or restarted without notice. The leader cannot see
// whether the job or a preemption has killed it, so it looks at the state that survives, in a checkpoint or in the other members:
//
//	the surviving state is                                   the crash
//	a newer checkpoint, or beyond all others of the streak   begins a new streak
//	beyond that of the last crash                            does not count: the job catches up
//	anything else                                            extends the streak

const (
	// warnCrashes is the length of a streak from which the job has a warning.
	warnCrashes = 3
	// minCrashLimit is the length at which a job with one worker fails; see Crashes.limit.
	minCrashLimit = 8
)

// Crashes is a streak of crashes between which a job has made no lasting progress.
type Crashes struct {
	// Victims has one member for each crash, without address and lanes.
	Victims []Member `json:"victims,omitempty"`
	// Ring is the largest number of members in the streak.
	Ring int `json:"ring"`
	// Overcome is the length of the longest earlier streak.
	Overcome int `json:"overcome,omitempty"`
	// At the last crash the job had come to Reached. Floor was its checkpoint, and Kept the state that survived.
	Reached Cursor `json:"reached"`
	Floor   Cursor `json:"floor"`
	Kept    Cursor `json:"kept"`
	// Peak is the highest Kept of the streak.
	Peak Cursor `json:"peak"`
}

// limit returns the length at which the job fails. A wave of preemptions may take a whole ring within one step, a
// member at a time. And where preemptions are frequent, long streaks occur by chance, but shorter ones come first.
func (c *Crashes) limit() int { return minCrashLimit + c.Ring - 1 + 2*c.Overcome }

func (c *Crashes) describe() string {
	var workers []string
	for _, m := range c.Victims {
		workers = append(workers, m.Worker)
	}
	slices.Sort(workers)
	return fmt.Sprintf("workers died %d times in this job without lasting progress (%s), last after %s",
		len(c.Victims), suggest.Shortened(slices.Compact(workers)), c.Reached)
}

// CrashWarning returns a warning if the job seems to kill its workers, or else "".
func (j *Job) CrashWarning() string {
	c := j.Crashes
	if c == nil || len(c.Victims) < warnCrashes || j.floorCursor().Compare(c.Floor) > 0 || j.Reached.Compare(c.Reached) > 0 {
		return ""
	}
	return fmt.Sprintf("%s; they may be out of memory. The job fails at %d deaths", c.describe(), c.limit())
}

// crashed records a streak, unless it is nil.
func (j *Job) crashed(c Command, streak *Crashes) {
	if streak == nil {
		return
	}
	if j.Crashes = streak; j.CrashWarning() != "" {
		j.log(c.At, c.Node, "warning: %s", j.CrashWarning())
	}
}

// connected reports whether the process of a member has a session.
func (p *planner) connected(m Member) bool {
	w := p.alive[m.Worker]
	return w.Connected && w.Incarnation == m.Incarnation
}

// died reports whether the process of a member seems to have ended without notice.
func (p *planner) died(j *Job, m Member) bool {
	if w, ok := p.alive[m.Worker]; ok && w.Incarnation == m.Incarnation {
		return !w.Connected && len(j.Blames) > 0
	}
	return p.stopped[m.Worker] != m.Incarnation && !slices.Contains(p.draining, m.Worker) && !slices.Contains(p.faulty, m.Worker)
}

// surviving returns the most advanced state of j in a checkpoint or a member.
func (p *planner) surviving(j *Job) Cursor {
	kept := j.floorCursor()
	for _, m := range j.Members {
		if at := p.alive[m.Worker].Held[j.Key]; p.connected(m) && at.Compare(kept) > 0 {
			kept = at
		}
	}
	return kept
}

// crashes returns the streak of j with the crash of its running generation, or nil if that has not crashed.
func (p *planner) crashes(j *Job) *Crashes {
	if j.Phase != Running {
		return nil
	}
	i := slices.IndexFunc(j.Members, func(m Member) bool { return p.died(j, m) })
	if i < 0 {
		return nil
	}
	var c Crashes
	if j.Crashes != nil {
		c = *j.Crashes
	}
	c.Victims = slices.DeleteFunc(slices.Clone(c.Victims), func(m Member) bool { // those that have returned were only cut off
		return p.connected(m) || serves(j, Worker{ID: m.Worker, Incarnation: m.Incarnation})
	})
	floor, kept := j.floorCursor(), p.surviving(j)
	if floor.Compare(c.Floor) > 0 || kept.Compare(c.Peak) > 0 {
		c = Crashes{Overcome: max(c.Overcome, len(c.Victims)), Kept: kept, Peak: kept}
	}
	if kept.Compare(c.Kept) <= 0 {
		c.Victims = append(c.Victims, Member{Worker: j.Members[i].Worker, Incarnation: j.Members[i].Incarnation})
	}
	c.Ring, c.Reached, c.Floor, c.Kept = max(c.Ring, len(j.Members)), j.Reached, floor, kept
	return &c
}

// killsWorkers reports whether j has crashed too often.
func (p *planner) killsWorkers(j *Job) bool {
	c := p.crashes(j)
	return c != nil && len(c.Victims) >= c.limit()
}

// failForCrashes fails a job for which killsWorkers holds.
func (p *planner) failForCrashes(j *Job) Decision {
	what := p.crashes(j).describe()
	sentences := []string{what, "Most likely they ran out of memory: check their logs and `dmesg`, free memory or add larger workers, then run `lockstep resume " + j.ID + "`"}
	if j.MemoryAdvice != "" {
		sentences = append(sentences, "To need less, "+j.MemoryAdvice)
	}
	sentences = append(sentences, "If the machines were preempted, resume the job, or submit it with a smaller checkpoint.every")
	return Decision{j.ID, what, &Fail{Job: j.ID, Generation: j.Generation, Error: strings.Join(sentences, ". ")}}
}
