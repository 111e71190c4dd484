package cluster

import (
	"slices"
	"time"
)

// Copies of checkpoints outside the workers' disks.

// copied records that checkpoint i has a copy, from which any worker can continue: so it is
// complete. Copies of earlier ones may be deleted now.
func copied(points []Checkpoint, i int) {
	for later := i + 1; later < len(points); later++ {
		if points[later].Copied {
			return
		}
	}
	for k := range points[:i] {
		points[k].Copied = false
	}
	points[i].Copied, points[i].Complete = true, true
}

func (k Checkpoint) hasCopy() bool { return k.Copied }

// remaining says from where j continues without the checkpoints that only workers have.
func (j *Job) remaining() string {
	for _, k := range slices.Backward(j.Checkpoints) {
		if k.durable() {
			return "from the copy of the one at " + k.Cursor.String()
		}
	}
	return "from its beginning"
}

// durable reports whether the checkpoint outlives the workers.
func (k Checkpoint) durable() bool { return k.Stored || k.Copied }

// A job waits for workers that restart with a checkpoint that is newer than the durable one: for a tenth
// of the time that it would take to compute that again, within these bounds.
const minRewindAfter, maxRewindAfter = 10 * time.Second, 10 * time.Minute

// durableCursor returns the cursor of the newest checkpoint that outlives the workers.
func (j *Job) durableCursor() (durable Cursor) {
	for _, k := range j.Checkpoints {
		if k.durable() {
			durable = k.Cursor
		}
	}
	return durable
}

func (j *Job) rewindAfter() time.Duration {
	seconds := float64(j.stepsBetween(j.durableCursor(), j.floorCursor())) * j.Timing.Step().Seconds() / 10
	return max(time.Duration(min(seconds, maxRewindAfter.Seconds()))*time.Second, minRewindAfter)
}

// rewinds reports whether j has waited long enough for a checkpoint that no live worker has. A job
// of an older edition had no chance to store one, and may have trained for weeks: it waits.
func (p *planner) rewinds(j *Job) bool {
	floor := j.Floor()
	if floor == nil || floor.durable() || j.HeldAt.IsZero() || since(p.now, j.HeldAt) < j.rewindAfter() || !p.mayRewind(j) {
		return false
	}
	for id := range p.holding(j) {
		if w := p.alive[id]; p.holds(j, w) && !barred(j, w) {
			return false
		}
	}
	return true
}

func (p *planner) mayRewind(j *Job) bool {
	return j.Edition == p.editionOf(j) || slices.ContainsFunc(j.Checkpoints, Checkpoint.durable)
}

// handingOver returns a member that stops and still uploads a state of j that no other member has,
// or "".
func (p *planner) handingOver(j *Job) (worker string) {
	for _, m := range j.Members {
		if w, ok := p.alive[m.Worker]; ok && w.Incarnation == m.Incarnation && p.holds(j, w) {
			return ""
		}
		if slices.Contains(p.draining, m.Worker) {
			worker = m.Worker
		}
	}
	return worker
}

// reclaims reports whether a free worker has a checkpoint that j gave up and has not reached again.
func (p *planner) reclaims(j *Job) bool {
	k := j.Abandoned
	if k == nil || k.Cursor.Compare(j.Reached) <= 0 || k.Cursor.Compare(j.floorCursor()) <= 0 {
		return false
	}
	for id := range p.holding(j) {
		w := p.alive[id]
		if (p.owner[id] == nil || invitation(j, w) != nil) && w.Held[j.Key].Compare(k.Cursor) >= 0 && p.usable(j, w) {
			return true
		}
	}
	return false
}
