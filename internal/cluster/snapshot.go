package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// snapshotVersion is the version of snapshots that this program writes.
const snapshotVersion = 1

// snapshot is the serialized form of a State. Version 1 of the format is a single JSON object.
type snapshot struct {
	Version int      `json:"v"`
	Last    uint64   `json:"last"`
	Mark    string   `json:"mark,omitempty"`
	Jobs    []*Job   `json:"jobs"` // oldest first
	Deleted []string `json:"deleted,omitempty"`
	// Limits maps each user to the user's limits. The key "" holds the default limits.
	Limits map[string]Limit `json:"limits,omitempty"`
	// Data holds the named datasets, including those that were removed.
	Data []*DataSet `json:"data,omitempty"`
	// Faulty maps each worker that computed wrong results to the process (incarnation) that did so.
	Faulty map[string]string `json:"faulty,omitempty"`
	// Passed is the cluster's elapsed-time counter, the sum of all [Pass] operations.
	Passed time.Duration `json:"passed,omitempty"`
	// Revoked lists the certificate revocations.
	Revoked []Revocation `json:"revoked,omitempty"`
	// Searches lists the hyperparameter searches, oldest first.
	Searches []*Search `json:"searches,omitempty"`
	// Drained is the set of workers that are out of service.
	Drained map[string]bool `json:"drained,omitempty"`
	// Tokens lists the join tokens, with only the hashes of their secrets. Joined lists the workers that have joined
	// with a token.
	Tokens []Token        `json:"tokens,omitempty"`
	Joined []JoinedWorker `json:"joined,omitempty"`
	// Identities lists the users and workers that have joined the cluster.
	Identities []Identity `json:"identities,omitempty"`
	IDs        IDs        `json:"ids,omitempty"`
	Recovery   Recovery   `json:"recovery,omitzero"`
	// LogVersion is the version of the cluster's log format. It is 0 before the first [Upgrade].
	LogVersion uint32 `json:"log_version,omitzero" log:"5"`
	// ForgottenData is the highest version number of any removed dataset whose record the state no longer keeps.
	ForgottenData int `json:"forgotten_data,omitzero" log:"5"`
	// Submissions lists the jobs that are not queued yet. They are dropped when a backup is restored.
	Submissions []*Submission `json:"submissions,omitzero" log:"7"`
}

// Snapshot serializes the state. Equal states produce identical bytes.
func (s *State) Snapshot() ([]byte, error) {
	snap := snapshot{snapshotVersion, s.last, s.mark, s.Jobs(), s.deleted, s.limits, s.allData(), s.faulty, s.passed, s.revoked, s.Searches(), s.drained, s.tokens, s.joined, s.identities, s.ids, s.recovery, s.logVersion, s.forgottenData, s.submissions}
	if err := s.checkVersion("snapshot", snap); err != nil {
		return nil, err
	}

	b, err := json.Marshal(snap)
	if err != nil {
		return nil, fmt.Errorf("cannot encode a snapshot of the cluster's state: %w", err)
	}
	return b, nil
}

// Clone returns a copy of s that is unaffected by commands applied to s later. The copy is shallow: it costs one
// pointer for each dataset, search, reserved worker and job that is not archived.
func (s *State) Clone() *State {
	c := &State{jobs: maps.Clone(s.jobs), recent: s.Recent(), last: s.last, mark: s.mark, deleted: s.deleted, limits: s.limits, data: maps.Clone(s.data), passed: s.passed}
	c.faulty, c.revoked, c.searches, c.reserved = s.faulty, s.revoked, maps.Clone(s.searches), maps.Clone(s.reserved)
	c.tokens, c.joined, c.identities = s.tokens, s.joined, s.identities
	c.archive, c.drained, c.ids = s.Archived(), s.drained, s.ids
	c.recovery, c.renamed = s.recovery, s.renamed
	c.logVersion = s.logVersion
	c.forgottenData = s.forgottenData
	c.submissions = s.submissions
	return c
}

// Restore reads a state that [State.Snapshot] has serialized.
func Restore(r io.Reader) (*State, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("cannot restore the cluster's state: %w", err)
	}
	// Check the versions before decoding strictly, so that a newer snapshot gives a clear error instead of one about an
	// unknown field.
	var v struct {
		Version    int    `json:"v"`
		LogVersion uint32 `json:"log_version"`
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return nil, fmt.Errorf("cannot restore the cluster's state: %w", err)
	}
	if v.Version != snapshotVersion {
		return nil, fmt.Errorf("cannot restore the cluster's state: the snapshot has version %d, but this release reads only version %d", v.Version, snapshotVersion)
	}
	if v.LogVersion > buildinfo.LogVersion {
		return nil, fmt.Errorf("cannot restore the cluster's state: %w", newerLog(v.LogVersion))
	}
	var snap snapshot
	if err := strict(data, &snap); err != nil {
		return nil, fmt.Errorf("cannot restore the cluster's state: %w", err)
	}
	s := NewState()
	s.last, s.mark, s.deleted, s.limits, s.passed = snap.Last, snap.Mark, snap.Deleted, snap.Limits, snap.Passed
	s.faulty, s.revoked, s.tokens, s.joined = snap.Faulty, snap.Revoked, snap.Tokens, snap.Joined
	s.identities, s.drained, s.ids, s.recovery = snap.Identities, snap.Drained, snap.IDs, snap.Recovery
	s.logVersion = snap.LogVersion
	s.forgottenData = snap.ForgottenData
	s.submissions = snap.Submissions
	for _, j := range snap.Jobs {
		j.Key = cmp.Or(j.Key, j.ID)
		s.put(j)
	}
	for _, d := range snap.Data {
		s.data[d.Name] = d
	}
	for _, h := range snap.Searches {
		s.searches[h.ID] = h
	}
	return s, nil
}
