package cluster

import (
	"slices"
	"time"
)

// This file handles durable checkpoints, which have a copy outside the workers' disks, and decides when a job stops
// waiting for a checkpoint that is not durable.

// copied marks the checkpoint at index i as having a copy outside the workers' disks. Any worker can continue from the
// copy, so the checkpoint is also marked as complete. Only the newest copied checkpoint keeps the mark, because the
// copies of earlier checkpoints may now be deleted.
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

// remaining returns a phrase for status messages, such as "from its beginning". The phrase describes where the job
// would continue if it gave up the checkpoints that exist only on workers' disks.
func (j *Job) remaining(s *State) string {
	for _, k := range slices.Backward(j.Checkpoints) {
		if k.durable() {
			return "from the copy of the one at " + s.position(k.Cursor)
		}
	}
	return "from its beginning"
}

// durable reports whether the checkpoint has a copy that survives the loss of all workers.
func (k Checkpoint) durable() bool { return k.Stored || k.Copied }

// minRewindAfter and maxRewindAfter bound how long a job waits for absent workers that have the only copies of its
// newest checkpoint. Within these bounds, the job waits for a tenth of the time that recomputing the lost steps would
// take. It then falls back to an older checkpoint that is stored outside the workers.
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

// rewinds reports whether a job should give up its newest checkpoint, because no live worker has the checkpoint and the
// job has waited long enough.
//
// A job that last trained with an older version of the numerics keeps waiting if it has no checkpoint outside the
// workers' disks. Such a job had no chance to store one there, and may have trained for weeks.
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

// handingOver returns the id of one of j's workers that is shutting down and is still uploading the job's training
// state. It returns "" if there is no such worker, or if a live worker of the job has that state too.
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

// reclaims reports whether a job should go forward to a checkpoint that it had given up. That is the case if a free
// worker has come back with the checkpoint, and the job has not yet trained that far again.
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
