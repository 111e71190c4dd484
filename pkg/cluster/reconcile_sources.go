package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// What backups, former coordinators and workers remember, as operations.

const (
	// mergeBytes is the size from which on the jobs of a backup go into a further log entry.
	mergeBytes = 512 << 10
	// memoJobs is the number of the latest jobs, of searches, and of versions of datasets, that a Memo names.
	memoJobs = 100
	// maxReceiptSpec is the size of the largest job file in a Receipt. The model file has it too.
	maxReceiptSpec = 32 << 10
)

// Empty reports whether the state has no job, search or dataset, or only a part of the backup that was to fill it.
func (s *State) Empty() bool {
	used := len(s.recent) > 0 && s.recent[len(s.recent)-1].Number > s.recovery.Horizon
	return s.recovery.Unfinished && !used || len(s.recent)+len(s.archive)+len(s.searches)+len(s.DataSets()) == 0
}

// Merge returns the operations that add another state of this cluster, or of one that it replaces. They must be
// applied in order, and may be repeated after an interruption. Revocations come first, and the members of the other
// cluster are admitted after its jobs. For replace, see Reconcile.
func (s *State) Merge(other *State, source string, replace bool, now time.Time) ([]*Reconcile, error) {
	if !replace && !s.related(other) {
		return nil, fmt.Errorf("%w: the backup is of another cluster, and this one has %s and %s of its own: remove them with `lockstep delete` and "+
			"`lockstep data remove`, or restore into a new cluster", ErrPhase, count(len(s.Jobs())+len(s.searches), "job"), count(len(s.DataSets()), "named dataset"))
	}
	parts, size := []snapshot{other.access()}, mergeBytes
	for _, j := range other.Jobs() {
		if size >= mergeBytes {
			parts, size = append(parts, snapshot{}), 0
		}
		text, err := json.Marshal(j)
		if err != nil {
			return nil, fmt.Errorf("%w: job %s: %v", ErrInvalid, j.ID, err)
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
	if !needed { // an older state, whose limits may have been lifted since
		return nil, nil
	}
	return ops, nil
}

// related reports whether two states have a cluster or a job in common.
func (s *State) related(other *State) bool {
	return s.ids.share(other.ids) || slices.ContainsFunc(other.Jobs(), func(j *Job) bool { return s.twin(j.trace()) != nil })
}

// access returns the part of the state that says who may use the cluster.
func (s *State) access() snapshot {
	return snapshot{Revoked: s.revoked, Tokens: s.tokens, Joined: s.joined, Identities: s.identities}
}

// Memo returns what every worker keeps for the cluster. The caller sets At and Source.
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

// Receipt returns what a worker keeps beside the model of a job that has succeeded. The caller sets Source.
func (s *State) Receipt(j *Job) *Reconcile {
	kept := *j
	kept.ModelLost = true // the leader takes the worker's copy
	kept.abridge()
	if kept.Members, kept.Texts = nil, (Texts{}); len(kept.Spec) > maxReceiptSpec {
		kept.Spec = nil
	}
	return &Reconcile{State: snapshot{Last: s.last, Passed: s.passed, Jobs: []*Job{&kept}}}
}
