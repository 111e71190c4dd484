package cluster

import (
	"fmt"
	"slices"
)

// This file implements the part of Reconcile that merges jobs and hyperparameter searches.

// mergeJob merges a job's record from a backup or a worker into the state. It adds the job if the state has forgotten
// it. If the state has the job but has forgotten that it succeeded, mergeJob adds the result.
func (m *merger) mergeJob(other *Job) {
	j, own := *other, m.ownRecordOf(other.trace())
	// The job's end time is measured on the elapsed-time counter of the state that the record comes from. Convert it to
	// this cluster's counter.
	j.EndedAfter += m.passed - m.op.State.Passed
	switch {
	case own != nil && own.Phase != Succeeded && j.Phase == Succeeded:
		j = own.succeededAs(&j)
		j.log(m.c.At, m.c.Node, "succeeded before the cluster went back in time, says %s: weights sha256 %s", m.op.Source, j.WeightsSHA)
	// The state has only a worker's short record of the job, and the backup now supplies the details.
	case own != nil && own.Abridged() && !own.Archived && !j.Abridged():
		j = j.succeededAs(own)
		if j.ID != own.ID {
			j.ID, j.Number, j.Search = own.ID, own.Number, ""
		}
	// The state's record was rebuilt from an older backup and a worker's record, so it lacks the optimizer state. The
	// backup that is being merged now supplies that state.
	case own != nil && own.lacksOptimizerOf(&j):
		j = *own
		j.mergeCall(other)
	case own != nil || m.wasRemoved(j.trace()):
		return
	case m.numberTaken(j.Number) && j.Phase != Succeeded:
		m.lose(j.trace())
		return
	case m.numberTaken(j.Number):
		// The job's number has been reused, so keep the successful job under a new id.
		m.markWentBack()
		m.last++
		j.ID, j.Number, j.Search = fmt.Sprintf("%s-%d", j.Name, m.last), m.last, ""
		j.log(m.c.At, m.c.Node, "this was %s, whose number was given again after the cluster went back in time", other.ID)
	// The job is recovered from a worker's short record. Detach it from its hyperparameter search, which has no record
	// of the job and would delete it as a losing trial.
	case j.Abridged() && !j.Archived:
		j.Search = ""
	}
	// A worker can belong to only one job. If any of this job's workers is reserved already, restore the job without
	// workers.
	other.reservations(func(worker string) {
		if m.reserved[worker] != "" && !j.Phase.Ended() {
			j.enter(Waiting, "restored without its workers")
			j.Members, j.Invited, j.Turn = nil, nil, Turn{}
		}
	})
	m.put(&j)
	m.regain(other.trace(), j.ID)
}

// succeededAs returns a copy of the job that is marked as succeeded. The model and the results are taken from the
// argument, which is another record of the same job.
func (j *Job) succeededAs(done *Job) Job {
	out := *j
	out.end(Command{At: done.EndedAt}, Succeeded, done.Reason)
	out.Key, out.Provenance, out.Generation, out.Members = done.Key, done.Provenance, max(j.Generation, done.Generation), done.Members
	out.Cursor, out.Reached, out.Checkpoints, out.Abandoned, out.Error = done.Cursor, done.Reached, nil, nil, ""
	out.WeightsSHA, out.Model, out.ModelParts, out.ModelLost = done.WeightsSHA, done.Model, done.ModelParts, done.ModelLost
	out.StartedAt, out.EndedAfter, out.Edition, out.Warnings = done.StartedAt, done.EndedAfter, done.Edition, done.Warnings
	if j.Key != done.Key { // The keys differ after a rollback, which has invalidated j's optimizer state.
		out.dropOptimizer()
	}
	out.mergeCall(done)
	// A worker's record has only the final epochs, so keep j's earlier history.
	if j.Phase != Succeeded && len(done.History) > 0 {
		out.History = slices.Concat(j.History[:len(j.History)-len(Since(j.History, int(done.History[0].Epoch)))], done.History)
	}
	return out
}

// lacksOptimizerOf reports whether another record of the same job can supply a missing optimizer state. That is the
// case if the job has succeeded, its client has not collected the result yet, and only the other record has the
// optimizer's state.
func (j *Job) lacksOptimizerOf(other *Job) bool {
	return j.Phase == Succeeded && !j.Archived && !j.Call.Collected && j.Optimizer == Blob{} &&
		other.Optimizer != Blob{} && other.WeightsSHA == j.WeightsSHA
}

// mergeCall copies the information about the job's client program, and the optimizer's state, from another record of
// the same job. If the records disagree about the client, the one with the higher lease (fencing token) wins. A record
// from a worker has no client information, except possibly a restored lease.
func (j *Job) mergeCall(other *Job) {
	older, newer := j.Call, other.Call
	if newer.Lease < older.Lease {
		older, newer = newer, older
	}
	if newer.Digest == "" {
		newer.Digest, newer.Scale = older.Digest, older.Scale
	}
	if older.Collected && (older.Lease == newer.Lease || older.Lease == 0) {
		newer.Collected = true
	}
	j.Call = newer

	switch {
	case j.Call.Collected:
		j.dropOptimizer()
	case other.Optimizer != Blob{}:
		j.Optimizer, j.OptimizerLost = other.Optimizer, other.OptimizerLost
	}
}

// mergeSearch merges a hyperparameter search from a backup or another source into the state, as mergeJob does for a
// job. The jobs of the search must have been merged first.
func (m *merger) mergeSearch(other *Search) {
	search, own, trace := *other, m.searches[other.ID], other.trace()
	known := own != nil && own.trace().is(trace)
	switch {
	case known && own.Phase == Running && search.Phase == Succeeded:
		_, _ = m.endSearch(m.c, search.ID, Succeeded, "") // Ignore the error: ending a running search cannot fail.
	case known || m.wasRemoved(trace):
		return
	case own != nil:
		m.lose(trace)
		return
	}
	search.EndedAfter += m.passed - m.op.State.Passed
	search.Trials = slices.Clone(search.Trials)
	for i, trial := range search.Trials {
		// Drop the reference to the trial's job if its id now belongs to an unrelated job.
		if j := m.find(trial.Job); j != nil && j.Search != search.ID {
			search.Trials[i].Job = ""
			if search.Best == j.ID {
				search.Best = ""
			}
		}
	}
	m.searches[search.ID] = &search
	m.regain(trace, search.ID)
}

// ownRecordOf looks up a job that a backup or a worker remembers, and returns this state's record of the same job, or
// nil. It also finds a job that has been given a new id.
func (s *State) ownRecordOf(t JobTrace) *Job {
	for _, id := range []string{t.ID, idOf(t.Key), s.renamed[t.Key]} {
		if j := s.find(id); j != nil && j.SubmittedAt.Equal(t.SubmittedAt) {
			return j
		}
	}
	return nil
}

func (s *State) numberTaken(number uint64) bool {
	_, recent := slices.BinarySearchFunc(s.recent, &Job{Number: number}, byNumber)
	_, archived := slices.BinarySearchFunc(s.archive, &Job{Number: number}, byNumber)
	return recent || archived
}

// wasRemoved reports whether a job is missing from the state because it was deleted, rather than forgotten in a
// restore.
//
// The state remembers only a limited number of deletions. Once that list is full, every missing job is assumed to be
// deleted, unless its number is among those that the cluster may have forgotten (see Recovery.Horizon).
func (m *merger) wasRemoved(t JobTrace) bool {
	return !m.op.Replace && (m.removedKeys()[t.Key] || len(m.deleted) == maxDeleted && (t.Number <= m.horizon || t.Number > m.recovery.Skipped))
}

func (m *merger) removedKeys() map[string]bool {
	if m.removed == nil {
		m.removed = make(map[string]bool, len(m.deleted))
		for _, key := range m.deleted {
			m.removed[key] = true
		}
	}
	return m.removed
}
