package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These constants limit the size of the [Recovery] report, which lists what was recovered or lost after a restore. The
// oldest entries are dropped first.
const (
	maxFindings = 200
	maxLost     = 1000
	maxListed   = 20 // the maximum number of job ids listed for one source, such as a backup
)

// Recovery is a report for the operator about what was recovered or lost after the cluster went back to an older state,
// for example through a restore. It is zero if that has never happened.
type Recovery struct {
	Findings []Finding `json:"findings,omitempty"` // what each backup or worker has brought back, oldest first
	// Lost lists the jobs, searches and dataset versions that are known to have existed, but that no backup or worker
	// has brought back.
	Lost []JobTrace `json:"lost,omitempty"`
	// Horizon and Skipped bound the numbers of the jobs that the cluster may have forgotten. Each such number is
	// greater than Horizon, and at most Skipped.
	Horizon uint64 `json:"horizon,omitempty"`
	Skipped uint64 `json:"skipped,omitempty"`
	// Unfinished means that a restore into an empty cluster has begun but has not completed.
	Unfinished bool `json:"unfinished,omitempty"`
}

// Finding records what was recovered from one source, such as a backup or a worker.
type Finding struct {
	At     time.Time `json:"at"`
	Source string    `json:"source"`
	// Jobs is the number of recovered jobs and searches. Named lists the ids of the most recent ones, up to maxListed.
	Jobs    int      `json:"jobs,omitempty"`
	Named   []string `json:"named,omitempty"`
	Data    []string `json:"data,omitempty"`    // the recovered dataset versions
	Revoked []string `json:"revoked,omitempty"` // the users, machines and tokens that were revoked
}

// JobTrace identifies a job uniquely, even if its id was reused after the cluster went back to an older state.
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

// Recovery returns the report of what was recovered or lost after the cluster went back to older states. The caller
// must not change it.
func (s *State) Recovery() Recovery { return s.recovery }

// lose adds a job that cannot be recovered to the operator's list of lost jobs.
func (m *merger) lose(t JobTrace) {
	if lost := m.recovery.Lost; !slices.ContainsFunc(lost, t.is) {
		m.markWentBack()
		m.recovery.Lost = tail(append(slices.Clip(lost), t), maxLost)
	}
}

// unlose removes a job from the operator's list of lost jobs.
func (m *merger) unlose(t JobTrace) {
	if i := slices.IndexFunc(m.recovery.Lost, t.is); i >= 0 {
		m.recovery.Lost = slices.Concat(m.recovery.Lost[:i], m.recovery.Lost[i+1:])
	}
}

// regain notes in the operator's recovery report that a forgotten job is back in the state. The argument id is the
// job's new id, which may differ from its original one.
func (m *merger) regain(t JobTrace, id string) {
	m.markWentBack()
	if id != t.ID {
		id = t.ID + " as " + id
	}
	m.found.Jobs, m.found.Named = m.found.Jobs+1, append(m.found.Named, id)
	m.unlose(t)
	if m.removedKeys()[t.Key] {
		m.deleted = slices.DeleteFunc(slices.Clone(m.deleted), func(key string) bool { return key == t.Key })
	}
}

// record adds a summary of what the merge has recovered, if anything, to the operator's report. Merges from the same
// backup or worker within an hour are combined into one Finding.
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

// referenceMark separates the id from the submission time in a [Reference]. It is unambiguous, because ids contain no
// slash.
const referenceMark = "/@"

// Reference returns a unique name for a job or search, made from its id and its submission time. An id alone can be
// reused if the cluster goes back to an older state without noticing.
func Reference(id string, submitted time.Time) string {
	return id + referenceMark + strconv.FormatInt(submitted.UnixNano(), 36)
}

// Resolve returns the current id of the job or search that a [Reference] refers to, or ErrNotFound if the cluster has
// forgotten it. A string that is not a Reference is returned unchanged.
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
	return "", fmt.Errorf("job %s is lost (%w): the cluster was reset to a state from before the job was submitted. "+
		"Submit the job again, unless a later backup or a worker that has its model brings it back. "+
		"An administrator can see the details with `lockstep cluster report`", id, ErrNotFound)
}
