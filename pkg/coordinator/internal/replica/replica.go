// Package replica holds one coordinator's copy of the replicated state.
//
// Raft delivers the committed commands to every coordinator in the same order, and each coordinator applies them to its
// own [cluster.State]. That type implements all the rules, but it is independent of Raft and is not safe for concurrent
// use. [FSM] wraps it as the finite state machine that Raft drives, and adds the locking that lets RPC handlers read
// the state concurrently.
//
// A command never modifies a job in place. It stores a modified copy, so the caller may keep and read any job that it
// got from an FSM without holding a lock. To read several values consistently, use [FSM.Read] or [FSM.Clone].
package replica

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// ErrNotLeading means that this node is not the leader, or lost the leadership during the call. The caller should retry
// at the leader. A proposed command may have been committed despite this error.
var ErrNotLeading = errors.New("this coordinator is not the leader")

// FSM wraps a cluster.State as a Raft state machine, and makes it safe for concurrent reads. The rules for changing the
// state are all in internal/cluster.
type FSM struct {
	changed *signal // notifies waiters after every change of the state
	// Logged is the highest version of the log format to which any stored log entry upgrades the cluster. It covers the
	// entries that were on disk when Raft started.
	Logged uint32

	mu    sync.RWMutex // guards state: Raft writes, handlers read
	state *cluster.State
}

// Applied is the result of applying one command. Raft passes it from Apply back to the proposer.
type Applied struct {
	Job string
	Err error
}

// New returns an FSM with an empty state.
func New() *FSM { return &FSM{changed: newSignal(), state: cluster.NewState()} }

// CheckEntry returns an error if a stored log entry cannot be decoded. It also records log version upgrades in
// f.Logged. It is called for each stored entry before Raft starts.
func (f *FSM) CheckEntry(data []byte) error {
	c, err := cluster.Decode(data)
	if upgrade, ok := c.Op.(*cluster.Upgrade); ok {
		f.Logged = max(f.Logged, upgrade.LogVersion)
	}
	return err
}

// LogVersion returns the log version that another node must support in order to replicate this node's log. It includes
// upgrades that are stored but not applied yet, because a restarted leader sends entries before it has applied them.
func (f *FSM) LogVersion() uint32 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return max(f.Logged, f.state.LogVersion())
}

// Allows returns an error if op needs a newer log version than the cluster currently uses.
func (f *FSM) Allows(op cluster.Op) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Allows(op)
}

// Apply applies one committed log entry to the state. Raft calls it in log order, from a single goroutine. The result
// is an [Applied], which contains the error if the state rejected the command.
func (f *FSM) Apply(l *raft.Log) any {
	c, err := cluster.Decode(l.Data)
	if err != nil {
		// The entry is committed. Skipping it would make this node's state differ from
		// the others', so the only safe choice is to stop.
		panic(fmt.Sprintf("coordinator: log entry %d: %v", l.Index, err))
	}
	f.mu.Lock()
	job, err := f.state.Apply(c)
	f.mu.Unlock()
	f.changed.fire()
	return Applied{job, err}
}

// Snapshot returns a point-in-time copy of the state for Raft to persist. Raft calls it between calls of Apply. It is
// cheap, because it copies only pointers.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	return fsmSnapshot{f.Clone()}, nil
}

// Restore replaces the state by a snapshot.
func (f *FSM) Restore(r io.ReadCloser) error {
	defer r.Close()
	state, err := cluster.Restore(r)
	if err != nil {
		return err
	}
	f.mu.Lock()
	f.state = state
	f.mu.Unlock()
	f.changed.fire()
	return nil
}

// Changed returns a channel that is closed by the next change of the state, or by Notify. Call it before reading the state,
// so that no change is missed.
func (f *FSM) Changed() <-chan struct{} { return f.changed.next() }

// Notify wakes everyone who waits on a channel from Changed. The leader calls it after a change that users can see but
// that is not replicated, such as a job's live progress.
func (f *FSM) Notify() { f.changed.fire() }

// Read calls the given function with the replicated state, while holding the read lock. The function must not modify
// the state or keep a reference to it.
func (f *FSM) Read(use func(*cluster.State)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	use(f.state)
}

// Job returns one job, which the caller may read without a lock.
func (f *FSM) Job(id string) (*cluster.Job, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Job(id)
}

// ByKey returns the job with the given key. Workers identify jobs by key, because keys are unique across clusters.
func (f *FSM) ByKey(key string) (*cluster.Job, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.ByKey(key)
}

// Recent returns the jobs that are not archived, oldest first.
func (f *FSM) Recent() []*cluster.Job {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Recent()
}

// Archived returns the archived jobs, oldest first.
func (f *FSM) Archived() []*cluster.Job {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Archived()
}

// Jobs returns all jobs, including archived jobs, oldest first.
func (f *FSM) Jobs() []*cluster.Job {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Jobs()
}

// Submissions returns the records of jobs that have not been queued, for example because their data are still being
// uploaded or prepared.
func (f *FSM) Submissions() []*cluster.Submission {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Submissions()
}

// SubmissionByID returns the submission with the given id, or nil.
func (f *FSM) SubmissionByID(id string) *cluster.Submission {
	return f.FindSubmission(func(u *cluster.Submission) bool { return u.ID == id })
}

// FindSubmission returns the oldest submission that satisfies the given predicate, or nil.
func (f *FSM) FindSubmission(is func(*cluster.Submission) bool) *cluster.Submission {
	for _, u := range f.Submissions() {
		if is(u) {
			return u
		}
	}
	return nil
}

// Deleted returns the keys of deleted jobs, whose files may still be on the workers' disks.
func (f *FSM) Deleted() []string {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Deleted()
}

// Admits returns an error if one more job with the given number of workers would exceed the user's quota.
func (f *FSM) Admits(user, requestID string, workers int) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Admits(user, requestID, workers)
}

// Users returns each user's quota and current usage.
func (f *FSM) Users() []cluster.Usage {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Users()
}

// Clone returns a copy of the state, which the caller may read without a lock.
func (f *FSM) Clone() *cluster.State {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Clone()
}

// Plan runs the scheduler, cluster.Plan, on the current state, and returns its decisions.
func (f *FSM) Plan(v cluster.View) []cluster.Decision {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return cluster.Plan(f.state, v)
}

// fsmSnapshot is a copy of the state that later commands do not change.
type fsmSnapshot struct{ state *cluster.State }

func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	b, err := s.state.Snapshot()
	if err == nil {
		_, err = sink.Write(b)
	}
	if err != nil {
		_ = sink.Cancel() // Ignore Cancel's error, and report the original error.
		return fmt.Errorf("cannot write a snapshot of the cluster's state: %w", err)
	}
	return sink.Close()
}

func (fsmSnapshot) Release() {}

// Search returns one search, which the caller may read without a lock.
func (f *FSM) Search(id string) (*cluster.Search, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Search(id)
}

// Searches returns all searches, oldest first.
func (f *FSM) Searches() []*cluster.Search {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Searches()
}

// Reference returns the [cluster.Reference] of a job or search, which stays unique even if the id is reused. It returns
// "" if the id is unknown.
func (f *FSM) Reference(id string) string {
	if j, err := f.Job(id); err == nil {
		return cluster.Reference(id, j.SubmittedAt)
	}
	if h, err := f.Search(id); err == nil {
		return cluster.Reference(id, h.SubmittedAt)
	}
	return ""
}
