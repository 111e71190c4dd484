package cluster

import (
	"fmt"
	"slices"
)

// How a Reconcile adds jobs and searches.

// mergeJob adds a job that the state has forgotten, or the success of one that it has.
func (m *merger) mergeJob(other *Job) {
	j, own := *other, m.twin(other.trace())
	j.EndedAfter += m.passed - m.op.State.Passed
	switch {
	case own != nil && own.Phase != Succeeded && j.Phase == Succeeded:
		j = own.succeededAs(&j)
		j.log(m.c.At, m.c.Node, "succeeded before the cluster went back in time, says %s: weights sha256 %s", m.op.Source, j.WeightsSHA)
	case own != nil && own.Abridged() && !own.Archived && !j.Abridged(): // a worker's receipt came before the backup
		j = j.succeededAs(own)
		if j.ID != own.ID {
			j.ID, j.Number, j.Search = own.ID, own.Number, ""
		}
	case own != nil && own.lacksOptimizerOf(&j): // an older backup and a receipt came before this backup
		j = *own
		j.mergeCall(other)
	case own != nil || m.wasRemoved(j.trace()):
		return
	case m.numberTaken(j.Number) && j.Phase != Succeeded:
		m.lose(j.trace())
		return
	case m.numberTaken(j.Number):
		m.forgot()
		m.last++
		j.ID, j.Number, j.Search = fmt.Sprintf("%s-%d", j.Name, m.last), m.last, ""
		j.log(m.c.At, m.c.Node, "this was %s, whose number was given again after the cluster went back in time", other.ID)
	case j.Abridged() && !j.Archived: // its search does not know it, and must not delete it as a losing trial
		j.Search = ""
	}
	other.reservations(func(worker string) {
		if m.reserved[worker] != "" && !j.Phase.Ended() {
			j.enter(Waiting, "restored without its workers")
			j.Members, j.Invited, j.Turn = nil, nil, Turn{}
		}
	})
	m.put(&j)
	m.regain(other.trace(), j.ID)
}

// succeededAs returns j with the outcome of another record of the same job.
func (j *Job) succeededAs(done *Job) Job {
	out := *j
	out.end(Command{At: done.EndedAt}, Succeeded, done.Reason)
	out.Key, out.Provenance, out.Generation, out.Members = done.Key, done.Provenance, max(j.Generation, done.Generation), done.Members
	out.Cursor, out.Reached, out.Checkpoints, out.Abandoned, out.Error = done.Cursor, done.Reached, nil, nil, ""
	out.WeightsSHA, out.Model, out.ModelParts, out.ModelLost = done.WeightsSHA, done.Model, done.ModelParts, done.ModelLost
	out.StartedAt, out.EndedAfter, out.Edition, out.Warnings = done.StartedAt, done.EndedAfter, done.Edition, done.Warnings
	if j.Key != done.Key { // a rollback has voided it
		out.dropOptimizer()
	}
	out.mergeCall(done)
	if j.Phase != Succeeded && len(done.History) > 0 { // a receipt has only the final epochs
		out.History = slices.Concat(j.History[:len(j.History)-len(Since(j.History, int(done.History[0].Epoch)))], done.History)
	}
	return out
}

// lacksOptimizerOf reports whether only another record of a waiting result names the optimizer's state.
func (j *Job) lacksOptimizerOf(other *Job) bool {
	return j.Phase == Succeeded && !j.Archived && !j.Call.Collected && j.Optimizer == Blob{} &&
		other.Optimizer != Blob{} && other.WeightsSHA == j.WeightsSHA
}

// mergeCall adds what another record of a job knows of its call. A receipt knows nothing, or only a restored lease.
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

// mergeSearch is mergeJob for a search, whose jobs must have come before it.
func (m *merger) mergeSearch(other *Search) {
	h, own, t := *other, m.searches[other.ID], other.trace()
	known := own != nil && own.trace().is(t)
	switch {
	case known && own.Phase == Running && h.Phase == Succeeded:
		_, _ = m.endSearch(m.c, h.ID, Succeeded, "") // it runs
	case known || m.wasRemoved(t):
		return
	case own != nil:
		m.lose(t)
		return
	}
	h.EndedAfter += m.passed - m.op.State.Passed
	h.Trials = slices.Clone(h.Trials)
	for i, trial := range h.Trials {
		if j := m.find(trial.Job); j != nil && j.Search != h.ID { // another job has its id
			if h.Trials[i].Job = ""; h.Best == j.ID {
				h.Best = ""
			}
		}
	}
	m.searches[h.ID] = &h
	m.regain(t, h.ID)
}

// twin returns the state's own record of a job, or nil.
func (s *State) twin(t JobTrace) *Job {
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

// wasRemoved reports whether the state lacks a job because it was deleted. Once the oldest deletions are no
// longer on record, that holds for every job whose number was not skipped.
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
