package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A cluster goes back in time when it is restored from a backup, starts from a copy of a data directory, or continues
// after --forget-others. Other parties may still remember what the cluster has forgotten. The operation Reconcile
// merges their records into the state:
//
//	a backup, a former coordinator   State.Merge     its whole state
//	a worker                         State.Memo      revocations, and the ids of the latest jobs and dataset versions
//	                                 State.Receipt   a job that has succeeded, whose model the worker has
//
// The following holds for any sources, merged in any order and any number of times:
//
//   - An id refers to only one job. Job numbers continue from the Unix time, which is above all numbers that the
//     forgotten state may have assigned. If an id was reused before the cluster noticed that it had gone back,
//     the older job gets a new id (see Resolve).
//   - A version of a dataset always refers to the same content (see data_numbers.go).
//   - A revocation is never undone.
//   - A job that has succeeded according to any source has succeeded, unless it was deleted in this cluster.
//     Merging never removes a job.

// Reconcile merges what a backup, a worker or a former coordinator remembers into a state that may have gone back in
// time, for example through a restore. It records in the [Recovery] what was new to the state.
type Reconcile struct {
	// Source describes, for the operator, where the merged records come from.
	Source string `json:"source"`
	// WentBack means that the cluster is known to have returned to an older state, even if this operation recovers
	// nothing.
	WentBack bool `json:"went_back,omitempty"`
	// Replace is set when a backup is restored into an empty cluster. The backup then overrides the cluster's own
	// deletions and user limits.
	Replace bool `json:"replace,omitempty"`
	// More means that this is not the last operation of the merge: further Reconcile operations with records from the
	// same backup or node follow.
	More bool `json:"more,omitempty"`
	// At is set if the merged records are a worker's summary of the cluster state (see [State.Memo]), and is the time
	// at which the summary was made. It is zero for sources such as backups, which contain the full list of users and
	// workers.
	At time.Time `json:"at,omitzero"`
	// Seen lists jobs that are known to have existed, but for which the backup or worker has no full record.
	Seen []JobTrace `json:"seen,omitempty"`
	// SeenData lists dataset versions that are known to have existed, but for which the backup or worker has no full
	// record.
	SeenData []dataTrace `json:"seen_data,omitzero" log:"5"`
	// State holds the records to merge. It is a part of the cluster state as the backup, worker or former coordinator
	// remembers it.
	State snapshot `json:"state"`
}

func (*Reconcile) kind() string { return "reconcile" }

func (o *Reconcile) apply(s *State, c Command) (string, error) {
	from := &o.State
	if slices.Contains(from.Jobs, nil) || slices.Contains(from.Searches, nil) || slices.Contains(from.Data, nil) {
		return "", fmt.Errorf("%w: the state to restore is damaged: it contains an empty job, search or dataset", ErrInvalid)
	}
	m := &merger{State: s, op: o, c: c, horizon: s.recovery.Horizon}
	if o.WentBack || len(s.recovery.Findings) == 0 {
		m.horizon = s.last
	}
	if o.WentBack || from.Last > s.last {
		m.markWentBack()
	}
	// Merge in order of dependency: a search refers to its jobs.
	m.mergeAccess()
	for _, j := range from.Jobs {
		m.mergeJob(j)
	}
	for _, h := range from.Searches {
		m.mergeSearch(h)
	}
	for _, d := range from.Data {
		m.mergeData(d)
	}
	for _, t := range o.SeenData {
		m.mergeDataTrace(t)
	}
	// The jobs in o.Seen are known only by their ids and cannot be recovered. If the state lacks one of them, and it
	// was not deleted, report it as lost.
	for _, t := range o.Seen {
		if h := s.searches[t.ID]; (h == nil || !h.trace().is(t)) && m.ownRecordOf(t) == nil && !m.wasRemoved(t) {
			m.lose(t)
		}
	}
	m.mergeSettings()
	m.record()
	if o.Replace {
		s.recovery.Unfinished, s.recovery.Horizon = o.More, from.Last
	} else if len(from.IDs) > 0 {
		s.recovery.Unfinished = false
	}
	return "", nil
}

// Lacks reports whether a Reconcile operation contains anything that the state has forgotten. It finds out by applying
// the operation to a copy of the state.
func (s *State) Lacks(o *Reconcile, now time.Time) bool {
	after := s.Clone()
	_, err := o.apply(after, Command{At: now})
	return err == nil && !same(after.recovery.Findings, s.recovery.Findings)
}

// merger holds the working state while one Reconcile operation is applied.
type merger struct {
	*State
	op *Reconcile
	c  Command

	horizon uint64          // the highest job number before the state went back in time; see Recovery.Horizon
	removed map[string]bool // the keys of deleted jobs (State.deleted) as a set, built on first use
	news    bool            // whether the merge has revealed that the cluster returned to an older state
	found   Finding
}

// markWentBack records that the cluster has returned to an older state. Job numbers that were assigned in the forgotten
// period must not be reused, so the numbering jumps ahead to the current Unix time in seconds. That is high enough
// unless the cluster has queued more than one job per second, on average, since the previous jump.
func (m *merger) markWentBack() {
	m.news, m.last = true, max(m.last, m.op.State.Last, uint64(max(m.c.At.Unix(), 0)))
	m.recovery.Skipped = m.last
}

// mergeSettings merges the cluster-wide settings from a backup or another source into the state. These are the drained
// and faulty workers, the user limits, the cluster ids and the keys of deleted jobs.
func (m *merger) mergeSettings() {
	from := &m.op.State
	m.mark, m.drained, m.faulty = cmp.Or(m.mark, from.Mark), union(from.Drained, m.drained), union(from.Faulty, m.faulty)
	m.forgottenData = max(m.forgottenData, from.ForgottenData)
	m.limits = union(from.Limits, m.limits)
	if m.op.Replace {
		m.limits = union(m.limits, from.Limits)
	}
	if ids := m.ids.inherit(from.IDs); len(from.IDs) > 0 && len(ids) > len(m.ids) {
		m.markWentBack()
		m.ids = ids
	}
	if len(from.Deleted) > 0 {
		m.deleted = append(slices.DeleteFunc(slices.Clone(from.Deleted), func(key string) bool {
			_, absent := m.ByKey(key)
			return absent == nil || m.removedKeys()[key]
		}), m.deleted...)
		m.deleted = tail(m.deleted, maxDeleted)
	}
}

// union returns a map with the entries of both maps. If both have a key, the value in second wins. Neither map is
// changed.
func union[V any](first, second map[string]V) map[string]V {
	if len(first) == 0 {
		return second
	}
	all := maps.Clone(first)
	maps.Copy(all, second)
	return all
}
