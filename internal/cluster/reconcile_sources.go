package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// This file builds Reconcile operations from the records that backups, former coordinators and workers keep.

const (
	// mergeBytes is the size at which Merge begins a new log entry for the remaining jobs of a backup.
	mergeBytes = 512 << 10
	// memoJobs is how many of the latest jobs a [State.Memo] lists. The same limit applies to searches and to dataset
	// versions.
	memoJobs = 100
	// maxReceiptSpec is the size of the largest job file that [State.Receipt] includes. A larger one is left out,
	// because the model file contains it too.
	maxReceiptSpec = 32 << 10
)

// Empty reports whether the state has no job, search or dataset. The state also counts as empty if it holds only part
// of a backup, because a restore into it was interrupted.
func (s *State) Empty() bool {
	used := len(s.recent) > 0 && s.recent[len(s.recent)-1].Number > s.recovery.Horizon
	return s.recovery.Unfinished && !used || len(s.recent)+len(s.archive)+len(s.searches)+len(s.DataSets()) == 0
}

// Merge returns the operations that merge another state into s. The other state must come from this cluster, or from a
// cluster that this one replaces. Set replace when restoring into an empty cluster; see Reconcile.Replace.
//
// The operations must be applied in order, and may be repeated after an interruption. Revocations come first. The other
// cluster's users and workers are admitted only after its jobs have been added.
func (s *State) Merge(other *State, source string, replace bool, now time.Time) ([]*Reconcile, error) {
	if !replace && !s.related(other) {
		return nil, fmt.Errorf("%w: a backup from another cluster can only be restored into an empty cluster, but this one has %s and %s. "+
			"Remove them with `lockstep delete` and `lockstep data remove`, or restore into a new cluster",
			ErrPhase, count(len(s.Jobs())+len(s.searches), "job"), count(len(s.DataSets()), "named dataset"))
	}
	// Split the jobs over several operations, to limit the size of each log entry.
	parts, size := []snapshot{other.access()}, mergeBytes
	for _, j := range other.Jobs() {
		if size >= mergeBytes {
			parts, size = append(parts, snapshot{}), 0
		}
		text, err := json.Marshal(j)
		if err != nil {
			return nil, fmt.Errorf("%w: job %s cannot be restored: %v", ErrInvalid, j.ID, err)
		}
		last := &parts[len(parts)-1]
		last.Jobs, size = append(last.Jobs, j), size+len(text)
	}
	rest := snapshot{Mark: other.mark, Deleted: other.deleted, Limits: other.limits, Data: other.allData(), Faulty: other.faulty, Drained: other.drained, IDs: other.ids}
	rest.ForgottenData = other.forgottenData
	if len(rest.IDs) == 0 && replace {
		rest.IDs = IDs{anyID}
	}
	parts = append(parts, rest)
	for _, h := range other.Searches() {
		parts = append(parts, snapshot{Searches: []*Search{h}})
	}
	ops, needed := make([]*Reconcile, len(parts)), replace
	for i, part := range parts {
		part.Last, part.Passed = other.last, other.passed
		ops[i] = &Reconcile{Source: source, Replace: replace, More: i < len(parts)-1, State: part}
		needed = needed || s.Lacks(ops[i], now)
	}
	// The other state is merely an older copy, with nothing to recover. Do not merge it, because that could bring back
	// user limits that have been lifted since.
	if !needed {
		return nil, nil
	}
	return ops, nil
}

// related reports whether two states have a cluster id or a job in common.
func (s *State) related(other *State) bool {
	return s.ids.share(other.ids) || slices.ContainsFunc(other.Jobs(), func(j *Job) bool { return s.ownRecordOf(j.trace()) != nil })
}

// access returns the part of the state that determines who may use the cluster.
func (s *State) access() snapshot {
	return snapshot{Revoked: s.revoked, Tokens: s.tokens, Joined: s.joined, Identities: s.identities}
}

// Memo returns a small summary of the state that every worker keeps, in case the cluster is later restored to an older
// state. It lists the revocations, and the ids of the latest jobs, searches and dataset versions. The caller sets At
// and Source.
func (s *State) Memo() *Reconcile {
	o := &Reconcile{State: snapshot{Last: s.last, Revoked: s.revoked}, SeenData: s.dataTraces()}
	for _, t := range s.tokens {
		if t.Revoked {
			o.State.Tokens = append(o.State.Tokens, t)
		}
	}
	for _, j := range tail(slices.DeleteFunc(s.Recent(), func(j *Job) bool { return j.Search != "" }), memoJobs) {
		o.Seen = append(o.Seen, j.trace())
	}
	for _, h := range tail(s.Searches(), memoJobs) {
		o.Seen = append(o.Seen, h.trace())
	}
	return o
}

// Receipt returns a short record of a job that has succeeded. A worker keeps it next to the model, so that the job can
// be recovered if the cluster is restored to an older state. The caller sets Source.
func (s *State) Receipt(j *Job) *Reconcile {
	kept := *j
	// Mark the coordinators' copy of the model as lost, so that the leader fetches the model from the worker when it
	// recovers the job.
	kept.ModelLost = true
	kept.abridge()
	kept.Members, kept.Texts = nil, Texts{}
	if len(kept.Spec) > maxReceiptSpec {
		kept.Spec = nil
	}
	return &Reconcile{State: snapshot{Last: s.last, Passed: s.passed, Jobs: []*Job{&kept}}}
}
