package cluster

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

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
//
// A checkpoint that only workers have may be lost with their disks. It has survived once a generation starts from it.

const (
	// warnCrashes is the length of a streak from which the job has a warning.
	warnCrashes = 3
	// minCrashLimit is the length at which a job with one worker fails; see Crashes.limit.
	minCrashLimit = 8
	// A job kills its workers at its start or at one step. Crashes at scatteredPlaces places, each placeDistance of
	// training from the others, look like preemptions, and scatteredCrashLimit applies instead of minCrashLimit.
	scatteredPlaces     = 3
	placeDistance       = 15 * time.Second
	scatteredCrashLimit = 200
)

// Crashes is a streak of crashes between which a job has made no lasting progress.
type Crashes struct {
	// Victims has one member for each crash, without address and lanes.
	Victims []Member `json:"victims,omitempty"`
	// Ring is the largest number of members in the streak.
	Ring int `json:"ring"`
	// Overcome is the length of the longest earlier streak.
	Overcome int `json:"overcome,omitempty"`
	// Survivors lists the members that outlived the first crash of the last wave. Followers counts the crashes of such members.
	Survivors []Member `json:"survivors,omitempty"`
	Followers int      `json:"followers,omitempty"`
	// Places lists up to scatteredPlaces cursors of crashes, which are far apart.
	Places []Cursor `json:"places,omitempty"`
	// At the last crash the job had come to Reached, and Kept was the state that survived.
	Reached Cursor `json:"reached"`
	Kept    Cursor `json:"kept"`
	// Floor and Peak are the checkpoint and the state that the job must exceed to end the streak.
	Floor Cursor `json:"floor"`
	Peak  Cursor `json:"peak"`
	// Started is the job's checkpoint at the start of its last generation.
	Started Cursor `json:"started"`
}

// limit returns the length at which the job fails. A wave of preemptions may take a whole ring within one step, a
// member at a time. And where preemptions are frequent, long streaks occur by chance, but shorter ones come first.
func (c *Crashes) limit() int {
	base := minCrashLimit
	if len(c.Places) >= scatteredPlaces {
		base = scatteredCrashLimit
	}
	return base + min(c.Followers, c.Ring-1) + 2*c.Overcome
}

// extend adds a crash of j to the streak.
func (c *Crashes) extend(j *Job, victim Member, survivors []Member) {
	c.Victims = append(c.Victims, victim)
	if slices.ContainsFunc(c.Survivors, func(m Member) bool { return m.Worker == victim.Worker && m.Incarnation == victim.Incarnation }) {
		c.Followers++
	} else {
		c.Survivors = survivors
	}
	near := func(at Cursor) bool {
		return math.Abs(float64(j.stepsBetween(at, j.Reached)))*j.Timing.Step().Seconds() < placeDistance.Seconds()
	}
	if len(c.Places) < scatteredPlaces && !slices.ContainsFunc(c.Places, near) {
		c.Places = append(slices.Clone(c.Places), j.Reached)
	}
}

func maxCursor(cursors ...Cursor) Cursor { return slices.MaxFunc(cursors, Cursor.Compare) }

func (c *Crashes) describe() string {
	var workers []string
	for _, m := range c.Victims {
		workers = append(workers, m.Worker)
	}
	slices.Sort(workers)
	return fmt.Sprintf("workers died %d times in this job without lasting progress (%s), last after %s",
		len(c.Victims), suggest.Shortened(slices.Compact(workers)), c.Reached)
}

// CrashWarning returns a warning if the job seems to kill its workers or some of them keep dying, or else "".
func (j *Job) CrashWarning() string { return cmp.Or(j.streakWarning(), j.deathWarning()) }

func (j *Job) streakWarning() string {
	c := j.Crashes
	if c == nil || len(c.Victims) < warnCrashes || j.floorCursor().Compare(c.Floor) > 0 || j.Reached.Compare(c.Reached) > 0 {
		return ""
	}
	return fmt.Sprintf("%s; they may be out of memory, or preempted between checkpoints. The job fails at %d deaths", c.describe(), c.limit())
}

// crashed records a streak, unless it is nil.
func (j *Job) crashed(c Command, streak *Crashes) {
	if streak == nil {
		return
	}
	if j.Crashes = streak; j.streakWarning() != "" {
		j.log(c.At, c.Node, "warning: %s", j.streakWarning())
	}
}

// recordStartFloor records the checkpoint from which a generation starts.
func (j *Job) recordStartFloor() {
	if j.Crashes != nil {
		j.Crashes = new(*j.Crashes)
		j.Crashes.Started = j.floorCursor()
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

// surviving returns the most advanced state of j in a member, or floor if that is later.
func (p *planner) surviving(j *Job, floor Cursor) Cursor {
	kept := floor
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
	var dead, survivors []Member
	for _, m := range j.Members {
		if process := (Member{Worker: m.Worker, Incarnation: m.Incarnation}); p.died(j, m) {
			dead = append(dead, process)
		} else {
			survivors = append(survivors, process)
		}
	}
	if len(dead) == 0 {
		return nil
	}
	var c Crashes
	if j.Crashes != nil {
		c = *j.Crashes
	}
	c.Victims = slices.DeleteFunc(slices.Clone(c.Victims), func(m Member) bool { // those that have returned were only cut off
		return p.connected(m) || serves(j, Worker{ID: m.Worker, Incarnation: m.Incarnation})
	})
	floor := maxCursor(j.durableCursor(), c.Started)
	kept := p.surviving(j, floor)
	if j.Crashes == nil || floor.Compare(c.Floor) > 0 || kept.Compare(c.Peak) > 0 {
		kept = maxCursor(kept, j.floorCursor())
		c = Crashes{Overcome: max(c.Overcome, len(c.Victims)), Floor: maxCursor(c.Floor, j.floorCursor()), Kept: kept, Peak: kept}
	}
	if kept.Compare(c.Kept) <= 0 {
		c.extend(j, dead[0], survivors)
	}
	c.Ring, c.Reached, c.Kept = max(c.Ring, len(j.Members)), j.Reached, kept
	return &c
}

// killsWorkers reports whether j has crashed too often. A newer checkpoint saves the job, unless a Rewind gives it up.
func (p *planner) killsWorkers(j *Job) bool {
	c := cmp.Or(p.crashes(j), j.Crashes)
	return c != nil && len(c.Victims) >= c.limit() && maxCursor(j.floorCursor(), c.Started).Compare(c.Floor) <= 0
}

// failForCrashes fails a job for which killsWorkers holds.
func (p *planner) failForCrashes(j *Job) Decision {
	what := cmp.Or(p.crashes(j), j.Crashes).describe()
	sentences := []string{what, "Most likely they ran out of memory: check their logs and `dmesg`, free memory or add larger workers, then run `lockstep resume " + j.ID + "`"}
	if j.MemoryAdvice != "" {
		sentences = append(sentences, "To need less, "+j.MemoryAdvice)
	}
	sentences = append(sentences, "If the machines were preempted, resume the job, or submit it with a smaller checkpoint.every")
	return Decision{j.ID, what, &Fail{Job: j.ID, Generation: j.Generation, Error: strings.Join(sentences, ". ")}}
}
