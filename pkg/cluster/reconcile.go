package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A cluster goes back in time when it is restored, starts from a copy of a data directory, or continues after
// --forget-others. Each time others remember what it has forgotten, and one operation adds that to the state:
//
//	a backup, a former coordinator   State.Merge     all that it has
//	a worker                         State.Memo      revocations, and the ids of the latest jobs and versions of datasets
//	                                 State.Receipt   a job that has succeeded, whose model the worker has
//
// Whatever the sources are, in any order and however often:
//
//   - An id names one job. Numbers continue at the Unix time, above all that the forgotten state may have given.
//     If an id was given again before the cluster noticed, the older job gets a new one (see Resolve).
//   - A version of a dataset names one content (data_numbers.go).
//   - Revocations only add up.
//   - A job that has succeeded for any source has succeeded, unless it was deleted here. No job is removed.

// Reconcile adds to the state what another party remembers, and records in the Recovery what was new.
type Reconcile struct {
	// Source names that party for the operator.
	Source string `json:"source"`
	// WentBack means that the state is known to have gone back, even if nothing here is new to it.
	WentBack bool `json:"went_back,omitempty"`
	// Replace is set if the cluster was empty. Its deletions and limits then yield to the source.
	Replace bool `json:"replace,omitempty"`
	// More means that further operations of this source follow.
	More bool `json:"more,omitempty"`
	// At is when a Memo was made. It is zero for a source that lists its Identities.
	At time.Time `json:"at,omitzero"`
	// Seen has jobs of which the source knows no more.
	Seen []JobTrace `json:"seen,omitempty"`
	// SeenData has such versions of datasets.
	SeenData []dataTrace `json:"seen_data,omitzero" log:"5"`
	// State is a part of the source's state.
	State snapshot `json:"state"`
}

func (*Reconcile) kind() string { return "reconcile" }

func (o *Reconcile) apply(s *State, c Command) (string, error) {
	from := &o.State
	if slices.Contains(from.Jobs, nil) || slices.Contains(from.Searches, nil) || slices.Contains(from.Data, nil) {
		return "", fmt.Errorf("%w: an empty job, search or dataset", ErrInvalid)
	}
	m := &merger{State: s, op: o, c: c, horizon: s.recovery.Horizon}
	if o.WentBack || len(s.recovery.Findings) == 0 {
		m.horizon = s.last
	}
	if o.WentBack || from.Last > s.last {
		m.forgot()
	}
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
	for _, t := range o.Seen {
		if h := s.searches[t.ID]; (h == nil || !h.trace().is(t)) && m.twin(t) == nil && !m.wasRemoved(t) {
			m.lose(t)
		}
	}
	m.mergeSettings()
	if m.record(); o.Replace {
		s.recovery.Unfinished, s.recovery.Horizon = o.More, from.Last
	} else if len(from.IDs) > 0 {
		s.recovery.Unfinished = false
	}
	return "", nil
}

// Lacks reports whether the state has forgotten something that o remembers.
func (s *State) Lacks(o *Reconcile, now time.Time) bool {
	after := s.Clone()
	_, err := o.apply(after, Command{At: now})
	return err == nil && !same(after.recovery.Findings, s.recovery.Findings)
}

// merger applies one Reconcile.
type merger struct {
	*State
	op *Reconcile
	c  Command

	horizon uint64          // see Recovery
	removed map[string]bool // State.deleted, once wasRemoved has needed it
	news    bool            // see forgot
	found   Finding
}

// forgot notes that the state has gone back, and skips the numbers that it may have given since. They are below
// the Unix time unless it has queued more than a job per second, on average since it last went back.
func (m *merger) forgot() {
	m.news, m.last = true, max(m.last, m.op.State.Last, uint64(max(m.c.At.Unix(), 0)))
	m.recovery.Skipped = m.last
}

// mergeSettings adds what is neither a job nor a permission.
func (m *merger) mergeSettings() {
	from := &m.op.State
	m.mark, m.drained, m.faulty = cmp.Or(m.mark, from.Mark), union(from.Drained, m.drained), union(from.Faulty, m.faulty)
	m.forgottenData = max(m.forgottenData, from.ForgottenData)
	if m.limits = union(from.Limits, m.limits); m.op.Replace {
		m.limits = union(m.limits, from.Limits)
	}
	if ids := m.ids.inherit(from.IDs); len(from.IDs) > 0 && len(ids) > len(m.ids) {
		m.forgot()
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

// union returns the entries of both maps, those of the second if both have a key. It changes neither.
func union[V any](first, second map[string]V) map[string]V {
	if len(first) == 0 {
		return second
	}
	all := maps.Clone(first)
	maps.Copy(all, second)
	return all
}
