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

// This file detects jobs that kill their workers, for example by using too much memory. Such a job first gets a
// warning, and then fails.
//
// A crash is a member of the job vanishing or restarting without notice. The leader cannot see whether the job killed
// the worker or the machine was preempted. It therefore counts streaks of crashes without lasting progress. Progress is
// judged by the training state that survives a crash, in a checkpoint or in the other members:
//
//	the surviving state is                                   the crash
//	a newer checkpoint, or beyond all others of the streak   begins a new streak
//	beyond the state that survived the last crash            does not count, because the job is catching up
//	anything else                                            extends the streak
//
// A checkpoint that only workers have may be lost with their disks. It counts as having survived only once the job has
// restarted from it.

const (
	// warnCrashes is the number of crashes in a row, without lasting progress, at which the job gets a warning.
	warnCrashes = 3
	// minCrashLimit is the number of worker crashes in a row, without lasting progress, at which a job with one worker
	// fails. Larger jobs may get a higher limit (see Crashes.limit).
	minCrashLimit = 8
	// These three constants distinguish preempted machines from a job that kills its own workers. A job that kills its
	// workers does so at startup or at one particular step, whereas preemptions happen at any step.
	//
	// Crashes count as preemptions once they have occurred at scatteredPlaces different points in training, each at
	// least placeDistance of training time from the others. The job then tolerates scatteredCrashLimit crashes instead
	// of minCrashLimit.
	scatteredPlaces     = 3
	placeDistance       = 15 * time.Second
	scatteredCrashLimit = 200
)

// Crashes records a streak of worker crashes between which a job has made no lasting progress.
type Crashes struct {
	// Victims holds one crashed worker for each crash. Only Worker and Incarnation are set.
	Victims []Member `json:"victims,omitempty"`
	// Ring is the largest number of workers that the job had during this streak of crashes.
	Ring int `json:"ring"`
	// Overcome is the number of crashes in the longest earlier streak from which the job recovered.
	Overcome int `json:"overcome,omitempty"`
	// Survivors and Followers detect a wave of preemptions that takes a job's workers one after another. Survivors
	// lists the workers that outlived the first crash of the latest wave. Followers counts the crashes of such
	// survivors.
	Survivors []Member `json:"survivors,omitempty"`
	Followers int      `json:"followers,omitempty"`
	// Places lists the points in training at which crashes have occurred. It includes only points that are far apart
	// from each other, and has at most scatteredPlaces entries.
	Places []Cursor `json:"places,omitempty"`
	// Reached is how far the job had come at the last crash. Kept is the position of the training state that survived
	// that crash.
	Reached Cursor `json:"reached"`
	Kept    Cursor `json:"kept"`
	// Floor and Peak are the training positions that the job must pass to end the streak of crashes. The streak ends
	// when the job has a checkpoint beyond Floor, or when a training state beyond Peak survives a crash.
	Floor Cursor `json:"floor"`
	Peak  Cursor `json:"peak"`
	// Started is the position of the job's newest complete checkpoint when its current set of workers started.
	Started Cursor `json:"started"`
}

// limit returns the number of worker crashes in a row at which the job fails.
//
// The limit is raised in two ways, so that preempted machines do not fail a healthy job. First, a wave of preemptions
// may take all of the job's workers one by one within a single step, so each further crash of such a wave raises the
// limit.
//
// Second, where preemptions are frequent, long streaks occur by chance. Shorter streaks usually come first, so the
// limit also grows with the longest streak from which the job has recovered.
func (c *Crashes) limit() int {
	base := minCrashLimit
	if len(c.Places) >= scatteredPlaces {
		base = scatteredCrashLimit
	}
	return base + min(c.Followers, c.Ring-1) + 2*c.Overcome
}

// extend adds the crash of one of j's workers to the job's streak of consecutive crashes.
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

func (c *Crashes) describe(position func(Cursor) string) string {
	var workers []string
	for _, m := range c.Victims {
		workers = append(workers, m.Worker)
	}
	slices.Sort(workers)
	return fmt.Sprintf("workers died %d times in this job without lasting progress (%s), last after %s",
		len(c.Victims), suggest.Shortened(slices.Compact(workers)), position(c.Reached))
}

// CrashWarning returns a warning if the job seems to kill its workers, or if some of its workers keep dying. Otherwise
// it returns "".
func (j *Job) CrashWarning() string { return cmp.Or(j.streakWarning(Cursor.String), j.deathWarning()) }

func (j *Job) streakWarning(position func(Cursor) string) string {
	c := j.Crashes
	if c == nil || len(c.Victims) < warnCrashes || j.floorCursor().Compare(c.Floor) > 0 || j.Reached.Compare(c.Reached) > 0 {
		return ""
	}
	return fmt.Sprintf("%s; they may be out of memory, or preempted between checkpoints. The job fails at %d deaths", c.describe(position), c.limit())
}

// crashed stores the job's updated record of consecutive worker crashes, and logs a warning if there have been many. It
// does nothing if that record, streak, is nil.
func (j *Job) crashed(s *State, c Command, streak *Crashes) {
	if streak == nil {
		return
	}
	j.Crashes = streak
	if j.streakWarning(Cursor.String) != "" {
		j.log(c.At, c.Node, "warning: %s", j.streakWarning(s.position))
	}
}

// recordStartFloor notes in the job's crash streak, if it has one, from which checkpoint the job is restarting.
func (j *Job) recordStartFloor() {
	if j.Crashes != nil {
		j.Crashes = new(*j.Crashes)
		j.Crashes.Started = j.floorCursor()
	}
}

// connected reports whether a job's member is still connected to the leader, and has not restarted since it joined the
// job.
func (p *planner) connected(m Member) bool {
	w := p.alive[m.Worker]
	return w.Connected && w.Incarnation == m.Incarnation
}

// died reports whether the process of member m seems to have ended without announcing that it would stop.
func (p *planner) died(j *Job, m Member) bool {
	if w, ok := p.alive[m.Worker]; ok && w.Incarnation == m.Incarnation {
		return !w.Connected && len(j.Blames) > 0
	}
	return p.stopped[m.Worker] != m.Incarnation && !slices.Contains(p.draining, m.Worker) && !slices.Contains(p.faulty, m.Worker)
}

// surviving returns the training position from which a job can continue after a worker has crashed. That is the most
// advanced position among the job's connected workers. The argument floor is a lower bound for the result.
func (p *planner) surviving(j *Job, floor Cursor) Cursor {
	kept := floor
	for _, m := range j.Members {
		if at := p.alive[m.Worker].Held[j.Key]; p.connected(m) && at.Compare(kept) > 0 {
			kept = at
		}
	}
	return kept
}

// crashes returns the job's record of consecutive worker crashes, updated for the crash that has just occurred. It
// returns nil if the job is not running or none of its workers has died.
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
	// Work on a copy, because the planner must not change the state.
	var c Crashes
	if j.Crashes != nil {
		c = *j.Crashes
	}
	// Workers that have come back with the same process were only disconnected, so they do not count as crashes.
	c.Victims = slices.DeleteFunc(slices.Clone(c.Victims), func(m Member) bool {
		return p.connected(m) || isMember(j, Worker{ID: m.Worker, Incarnation: m.Incarnation})
	})
	// Begin a new streak if the job has made lasting progress since the current streak began.
	floor := maxCursor(j.durableCursor(), c.Started)
	kept := p.surviving(j, floor)
	if j.Crashes == nil || floor.Compare(c.Floor) > 0 || kept.Compare(c.Peak) > 0 {
		kept = maxCursor(kept, j.floorCursor())
		c = Crashes{Overcome: max(c.Overcome, len(c.Victims)), Floor: maxCursor(c.Floor, j.floorCursor()), Kept: kept, Peak: kept}
	}
	// Count this crash only if the surviving training state is no further than it was after the previous crash.
	// Otherwise the job is still making up for lost steps.
	if kept.Compare(c.Kept) <= 0 {
		c.extend(j, dead[0], survivors)
	}
	c.Ring, c.Reached, c.Kept = max(c.Ring, len(j.Members)), j.Reached, kept
	return &c
}

// killsWorkers reports whether j's workers have crashed so often that the job must fail. A checkpoint that is newer
// than the crash streak spares the job, unless a [Rewind] abandons that checkpoint.
func (p *planner) killsWorkers(j *Job) bool {
	c := cmp.Or(p.crashes(j), j.Crashes)
	return c != nil && len(c.Victims) >= c.limit() && maxCursor(j.floorCursor(), c.Started).Compare(c.Floor) <= 0
}

// failForCrashes returns the decision to fail a job whose workers have crashed too often, with advice for the user.
func (p *planner) failForCrashes(j *Job) Decision {
	what := cmp.Or(p.crashes(j), j.Crashes).describe(Cursor.String)
	sentences := []string{what, "Most likely they ran out of memory: check their logs and `dmesg`, free memory or add larger workers, then run `lockstep resume " + j.ID + "`"}
	if j.MemoryAdvice != "" {
		sentences = append(sentences, "To need less, "+j.MemoryAdvice)
	}
	sentences = append(sentences, "If the machines were preempted, resume the job, or submit it with a smaller checkpoint.every")
	return Decision{j.ID, what, &Fail{Job: j.ID, Generation: j.Generation, Error: strings.Join(sentences, ". ")}}
}
