// Package replica holds one coordinator's copy of the replicated state.
//
// Raft delivers the committed commands to every coordinator in the same order, and each of them applies the commands to
// its own [cluster.State]. That type has all the rules, but it knows nothing about Raft and is not safe for concurrent use.
// [FSM] adds both: it is the finite state machine that Raft drives, and it lets RPC handlers read the state meanwhile.
//
// A command never modifies a job in place. It stores a modified copy, so the caller may keep and read any job that it got
// from an FSM without holding a lock. To read several values consistently, use [FSM.Read] or [FSM.Clone].
package replica

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// ErrNotLeading means that this node does not lead, or lost the leadership during the
// call. The caller must ask the leader. The command may have been committed anyway.
var ErrNotLeading = errors.New("this coordinator does not lead")

// FSM adapts cluster.State to Raft. All rules are in pkg/cluster.
type FSM struct {
	changed *signal // fires after every change
	// Logged is the highest cluster.Upgrade that the log had before Raft started.
	Logged uint32

	mu    sync.RWMutex // guards state: Raft writes, handlers read
	state *cluster.State
}

// Applied is the state machine's answer, which Apply returns through Raft.
type Applied struct {
	Job string
	Err error
}

// New returns an FSM with an empty state.
func New() *FSM { return &FSM{changed: newSignal(), state: cluster.NewState()} }

// CheckEntry is called for each stored entry before Raft starts.
func (f *FSM) CheckEntry(data []byte) error {
	c, err := cluster.Decode(data)
	if upgrade, ok := c.Op.(*cluster.Upgrade); ok {
		f.Logged = max(f.Logged, upgrade.LogVersion)
	}
	return err
}

// LogVersion returns the version that another node must read to copy this one's log. After a restart, a leader sends
// entries that it has not Applied yet.
func (f *FSM) LogVersion() uint32 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return max(f.Logged, f.state.LogVersion())
}

// Allows returns an error if op is too new for the cluster; see cluster.State.
func (f *FSM) Allows(op cluster.Op) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Allows(op)
}

// Apply is called by Raft, in log order, on one goroutine. If the state machine
// refuses the command, Apply returns that as the answer.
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

// Snapshot is called by Raft between calls of Apply. It copies only pointers.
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

// Notify wakes all who wait for a change. The leader calls it when something changes that users see but that is not
// replicated, such as the progress of a job.
func (f *FSM) Notify() { f.changed.fire() }

// Read lends the state to use, which must not keep or change it.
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

// ByKey returns the job that workers know by this key.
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

// Archived returns the other jobs, oldest first.
func (f *FSM) Archived() []*cluster.Job {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Archived()
}

// Jobs returns both, oldest first.
func (f *FSM) Jobs() []*cluster.Job {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Jobs()
}

// Submissions returns the jobs that are not queued yet; see cluster.State.
func (f *FSM) Submissions() []*cluster.Submission {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Submissions()
}

// SubmissionByID returns the submission with an id, or nil.
func (f *FSM) SubmissionByID(id string) *cluster.Submission {
	return f.FindSubmission(func(u *cluster.Submission) bool { return u.ID == id })
}

// FindSubmission returns the oldest submission for which is returns true, or nil.
func (f *FSM) FindSubmission(is func(*cluster.Submission) bool) *cluster.Submission {
	for _, u := range f.Submissions() {
		if is(u) {
			return u
		}
	}
	return nil
}

// Deleted returns the keys of deleted jobs; see cluster.State.
func (f *FSM) Deleted() []string {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Deleted()
}

// Admits returns an error if a user may not have one more job; see cluster.State.
func (f *FSM) Admits(user, requestID string, workers int) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Admits(user, requestID, workers)
}

// Users returns what users may have, and what they have.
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

// Plan runs cluster.Plan.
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
		_ = sink.Cancel() // the error that matters is the first
		return fmt.Errorf("snapshot: %w", err)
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

// Reference returns the reference of a job or search, or "" if it is gone.
func (f *FSM) Reference(id string) string {
	if j, err := f.Job(id); err == nil {
		return cluster.Reference(id, j.SubmittedAt)
	}
	if h, err := f.Search(id); err == nil {
		return cluster.Reference(id, h.SubmittedAt)
	}
	return ""
}
