package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Bounds of a Recovery. The oldest findings and losses go first.
const (
	maxFindings = 200
	maxLost     = 1000
	maxListed   = 20 // jobs in one Finding
)

// Recovery records for the operator what each Reconcile has found. It is zero for a cluster that never went back.
type Recovery struct {
	Findings []Finding `json:"findings,omitempty"` // oldest first
	// Lost has the jobs, searches and versions of datasets that a source has named, and none has brought back.
	Lost []JobTrace `json:"lost,omitempty"`
	// Forgotten jobs have numbers above Horizon, up to Skipped.
	Horizon uint64 `json:"horizon,omitempty"`
	Skipped uint64 `json:"skipped,omitempty"`
	// Unfinished means that a restore into an empty cluster has begun, and not ended.
	Unfinished bool `json:"unfinished,omitempty"`
}

// Finding is what one source has added to the state.
type Finding struct {
	At     time.Time `json:"at"`
	Source string    `json:"source"`
	// Jobs counts jobs and searches, and Named has the ids of the last ones.
	Jobs    int      `json:"jobs,omitempty"`
	Named   []string `json:"named,omitempty"`
	Data    []string `json:"data,omitempty"`    // versions of datasets
	Revoked []string `json:"revoked,omitempty"` // users, machines and tokens
}

// JobTrace identifies a job, also among others with its id.
type JobTrace struct {
	ID          string    `json:"id"`
	Key         string    `json:"key,omitempty"`
	Number      uint64    `json:"number,omitempty"`
	Owner       string    `json:"owner,omitempty"`
	SubmittedAt time.Time `json:"at"`
}

func (j *Job) trace() JobTrace { return JobTrace{j.ID, j.Key, j.Number, j.Owner, j.SubmittedAt} }

func (h *Search) trace() JobTrace { return JobTrace{h.ID, h.ID, h.Number, h.Owner, h.SubmittedAt} }

func (t JobTrace) is(other JobTrace) bool {
	return t.ID == other.ID && t.SubmittedAt.Equal(other.SubmittedAt)
}

// Recovery returns the record of the times that the cluster went back. The caller must not change it.
func (s *State) Recovery() Recovery { return s.recovery }

// lose notes a job that cannot be added.
func (m *merger) lose(t JobTrace) {
	if lost := m.recovery.Lost; !slices.ContainsFunc(lost, t.is) {
		m.forgot()
		m.recovery.Lost = tail(append(slices.Clip(lost), t), maxLost)
	}
}

// unlose undoes lose.
func (m *merger) unlose(t JobTrace) {
	if i := slices.IndexFunc(m.recovery.Lost, t.is); i >= 0 {
		m.recovery.Lost = slices.Concat(m.recovery.Lost[:i], m.recovery.Lost[i+1:])
	}
}

// regain notes a job that was added under an id.
func (m *merger) regain(t JobTrace, id string) {
	if m.forgot(); id != t.ID {
		id = t.ID + " as " + id
	}
	m.found.Jobs, m.found.Named = m.found.Jobs+1, append(m.found.Named, id)
	m.unlose(t)
	if m.removedKeys()[t.Key] {
		m.deleted = slices.DeleteFunc(slices.Clone(m.deleted), func(key string) bool { return key == t.Key })
	}
}

// record adds the finding, if there is one. A source has one finding for all its operations within an hour.
func (m *merger) record() {
	if !m.news {
		return
	}
	all := slices.Clone(m.recovery.Findings)
	i := slices.IndexFunc(all, func(f Finding) bool { return f.Source == m.op.Source && m.c.At.Sub(f.At) < time.Hour })
	if i < 0 {
		i, all = len(all), append(all, Finding{At: m.c.At, Source: m.op.Source})
	}
	f := &all[i]
	f.Jobs, f.Named = f.Jobs+m.found.Jobs, tail(slices.Concat(f.Named, m.found.Named), maxListed)
	f.Data, f.Revoked = slices.Concat(f.Data, m.found.Data), slices.Concat(f.Revoked, m.found.Revoked)
	m.recovery.Findings, m.recovery.Horizon = tail(all, maxFindings), m.horizon
}

func tail[T any](all []T, n int) []T { return all[max(len(all)-n, 0):] }

// referenceMark follows the id in a Reference. No id has a slash.
const referenceMark = "/@"

// Reference returns a name for a job or search that no other can have, even if the cluster goes back unnoticed.
func Reference(id string, submitted time.Time) string {
	return id + referenceMark + strconv.FormatInt(submitted.UnixNano(), 36)
}

// Resolve returns the present id of the job or search with a Reference, or ErrNotFound if the cluster has forgotten it.
// It returns any other text unchanged.
func (s *State) Resolve(reference string) (string, error) {
	id, _, qualified := strings.Cut(reference, referenceMark)
	j, h := s.find(id), s.searches[id]
	if !qualified || j != nil && Reference(id, j.SubmittedAt) == reference || h != nil && Reference(id, h.SubmittedAt) == reference {
		return id, nil
	}
	for _, now := range s.renamed {
		if moved := s.find(now); moved != nil && Reference(id, moved.SubmittedAt) == reference {
			return now, nil
		}
	}
	if j == nil && h == nil && s.wasDeleted(id) {
		return id, nil
	}
	return "", fmt.Errorf("%s is lost: the cluster has gone back to a state from before it, and has %w. Submit it again, unless a restore or a worker "+
		"that has its model brings it back; `lockstep cluster report` tells an administrator", id, ErrNotFound)
}
