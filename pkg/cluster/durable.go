package cluster

import (
	"slices"
	"time"
)

// This file handles durable checkpoints, which have a copy outside the workers' disks, and decides when a job stops
// waiting for a checkpoint that is not durable.

// copied records that checkpoint points[i] has a copy outside the workers' disks. Any worker can continue from the
// copy, so the checkpoint also becomes complete. Only the newest copy is tracked, because the copies of earlier
// checkpoints may now be deleted.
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

// remaining returns a phrase for messages that describes where j would continue if it gave up the checkpoints that only
// workers have.
func (j *Job) remaining() string {
	for _, k := range slices.Backward(j.Checkpoints) {
		if k.durable() {
			return "from the copy of the one at " + k.Cursor.String()
		}
	}
	return "from its beginning"
}

// durable reports whether the checkpoint has a copy that survives the loss of all workers.
func (k Checkpoint) durable() bool { return k.Stored || k.Copied }

// If a job's newest checkpoint exists only on workers that are absent, the job waits for them before it falls back to a
// durable checkpoint. It waits a tenth of the time that recomputing the lost steps would take, within these bounds.
const minRewindAfter, maxRewindAfter = 10 * time.Second, 10 * time.Minute

// durableCursor returns the position of the newest checkpoint that survives the loss of all workers, or the zero Cursor
// if there is none.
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

// rewinds reports whether j should give up its newest checkpoint, because no live worker has it and the job has waited
// long enough.
//
// A job that last trained with an older numerics version and has no durable checkpoint keeps waiting. It had no chance
// to store a durable checkpoint, and may have trained for weeks.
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

// handingOver returns the id of a member that is shutting down and still uploading j's training state, provided that no
// live member has that state. Otherwise it returns "".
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

// reclaims reports whether a free worker has come back with a checkpoint that j had given up, and which is still ahead
// of the job.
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
