// Package hpsearch runs hyperparameter searches on a cluster. Each search is a search.Study whose trials are ordinary
// jobs. `lockstep tune` also uses search.Study for local searches. The replicated state holds the search's request, and
// each trial as the JSON encoding of a search.Trial.
//
// # The life of a search
//
//  1. The leader validates the baseline job, which the trials vary, like any submitted job. It then commits the search
//     with its request (see [Start]). After an upgrade, further trials are derived from the resolved baseline. The
//     coordinators keep the uploaded data until the search ends.
//  2. The leader chooses each trial, commits its settings, and queues it as a job of the search's owner. It reads the
//     results of the epochs from the job's replicated history, cancels the job if successive halving stops the trial,
//     and commits the trial's result.
//  3. After a failover, the new leader continues from these records, and finds the jobs that were running. Followers
//     compute nothing, because Raft replicates every decision.
//
// A trial depends only on the seed and on a fixed set of earlier results, never on timing or on the number of workers.
// Package search explains how.
//
// # Invariants
//
//   - Every decision is committed before it takes effect. A new leader therefore needs only the replicated state: it
//     finds the jobs of the unfinished trials, and reads their epochs again.
//   - Trials are queued in order, exactly once, with the permissions of the search's owner.
//   - A trial fails only if its settings are invalid or its job fails. If a quota is reached, the disk is full or data
//     are missing, the trial waits, and [Driver.Reason] reports why.
//   - A change of leader never cancels a job, and never fails a trial or a search.
package hpsearch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/search"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// retryEvery is how long the leader waits before it tries again to submit a trial or to run a search.
const retryEvery = time.Second

// Jobs validates and queues the jobs that run the trials of a search.
type Jobs interface {
	// Load returns a copy of the search in which the large fields, which are kept in the file store, are filled in.
	Load(ctx context.Context, h *cluster.Search) (*cluster.Search, error)
	// Fetch copies the uploaded data of a search from the other coordinators, unless this coordinator already has them.
	Fetch(ctx context.Context, h *cluster.Search, timeout time.Duration) error
	// Check validates a job as if the search's owner had submitted it. For an invalid job, the error has the code
	// codes.InvalidArgument.
	Check(ctx context.Context, h *cluster.Search, r *pb.SubmitRequest) (*cluster.Submit, error)
	// Queue stores the job's prepared data (its shards), and commits the job. It may add warnings to its copy of op.
	Queue(ctx context.Context, op cluster.Submit) (job string, err error)
}

// Driver runs the cluster's hyperparameter searches for as long as this node is the leader. All of its exported fields
// must be set.
type Driver struct {
	State
	Propose    func(cluster.Op) (job string, err error)
	NotLeading error                                        // NotLeading is the error that Propose wraps when it is unknown whether the command was committed.
	Changed    func() <-chan struct{}                       // Changed returns a channel that is closed when the replicated state next changes.
	Await      func(context.Context, <-chan struct{}) error // Await blocks until a channel from Changed is closed.
	Notify     func()                                       // Notify wakes up watching clients when the result of Reason has changed.
	Workers    func() int                                   // Workers returns the number of live workers.
	Settled    time.Time                                    // Settled is the time by which all workers should have reconnected to this leader.
	ToJob      func(*cluster.Job) *pb.Job
	Jobs       Jobs
	Intake     *intake.Intake
	Log        *zap.Logger
	// HoldShards returns a context to pass to Jobs.Check. The data shards that the check prepares are then protected
	// from eviction until release is called.
	HoldShards func(context.Context) (_ context.Context, release func())

	blocked sync.Map // blocked maps the id of a search to the reason why its next trial cannot be submitted.
}

// Run runs each unfinished search in its own goroutine. It returns when the given context ends, which happens when this
// node stops being the leader.
func (d *Driver) Run(leading context.Context) {
	var driving sync.WaitGroup
	defer driving.Wait()
	stops := map[string]context.CancelFunc{}
	for {
		changed := d.Changed()
		for id, stop := range stops {
			if h, err := d.Search(id); err != nil || h.Phase.Ended() {
				stop()
				delete(stops, id)
			}
		}
		for _, h := range d.Searches() {
			if !h.Phase.Ended() && stops[h.ID] == nil {
				ctx, stop := context.WithCancel(leading)
				stops[h.ID] = stop
				driving.Go(func() { d.driveSearch(leading, ctx, h.ID) })
			}
		}
		if d.Await(leading, changed) != nil {
			return
		}
	}
}

// driveSearch runs a search until it has finished or ctx ends.
func (d *Driver) driveSearch(leading, ctx context.Context, id string) {
	defer d.blocked.Delete(id)
	for {
		h, err := d.Search(id)
		if err != nil || h.Phase.Ended() {
			return
		}
		h = d.load(ctx, h)
		if h == nil {
			return
		}
		end := &cluster.EndSearch{Search: id}
		if err = d.runStudy(leading, ctx, h); err != nil {
			end.Error = err.Error()
		}
		// Commit the end of the search, unless the error has nothing to do with the search itself. After a change of
		// leader, or a failure to start a child process, the search is tried again.
		if ctx.Err() == nil && !errors.Is(err, d.NotLeading) && !errors.Is(err, child.ErrStart) {
			if _, err := d.Propose(end); err == nil {
				d.Log.Info("search ended", zap.String("search", id), zap.String("owner", h.Owner), zap.String("error", end.Error))
				return
			}
		}
		if ctxtime.Sleep(ctx, retryEvery) != nil {
			return
		}
	}
}

// load returns the search with its large fields read from the file store. It retries until they can be read, and
// returns nil if ctx ends first.
func (d *Driver) load(ctx context.Context, h *cluster.Search) *cluster.Search {
	defer d.blocked.Delete(h.ID)
	for {
		whole, err := d.Jobs.Load(ctx, h)
		if err == nil {
			return whole
		}
		d.blocked.Store(h.ID, "the search waits: "+err.Error())
		d.Notify()
		if ctxtime.Sleep(ctx, retryEvery) != nil {
			return nil
		}
	}
}

// Reason explains to users why a search has failed, why its next trial cannot be submitted, or why none of its jobs is
// running. It returns "" if there is nothing to explain.
func (d *Driver) Reason(h *cluster.Search) (reason string) {
	if h.Phase.Ended() {
		return h.Error
	}
	if blocked, ok := d.blocked.Load(h.ID); ok {
		return blocked.(string)
	}
	for i, t := range h.Trials {
		if t.Done {
			continue
		}
		switch j, err := d.Job(t.Job); {
		case err != nil:
		case j.Phase == cluster.Running:
			return ""
		case reason == "" && !j.HeldAt.IsZero():
			trial := search.Trial{Number: i - 1}
			reason = fmt.Sprintf("%s (job %s): %s", trial.Name(), j.ID, j.Reason)
		}
	}
	return reason
}
