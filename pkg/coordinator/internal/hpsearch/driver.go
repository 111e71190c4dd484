// Package hpsearch runs the hyperparameter searches of a cluster. Each is a tune.Study whose trials are jobs. The
// replicated state has its request, and each trial as the JSON of a tune.Trial.
//
// Invariants:
//   - Every decision is committed before it takes effect. A new leader continues from the state alone: it finds the
//     jobs of the trials that are not done, and reads their epochs again.
//   - Trials are queued in order, each once, with the rights of the search's owner.
//   - Only its settings or its job fail a trial. For quotas, room and missing data it waits, and Reason says why.
//   - The end of a leadership cancels no job, and fails no trial or search.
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
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// retryEvery is the time before the leader tries again to submit a trial, or to run a search.
const retryEvery = time.Second

// Jobs makes jobs of trials.
type Jobs interface {
	// Load returns a search with those of its texts that are in the file store.
	Load(ctx context.Context, h *cluster.Search) (*cluster.Search, error)
	// Fetch copies the uploads of a search from the other coordinators, unless this one has them.
	Fetch(ctx context.Context, h *cluster.Search, timeout time.Duration) error
	// Check checks a job as if the owner of a search submitted it. It refuses one with codes.InvalidArgument.
	Check(ctx context.Context, h *cluster.Search, r *pb.SubmitRequest) (*cluster.Submit, error)
	// Queue stores the shards of a job, and proposes it. It may add warnings to its copy of op.
	Queue(ctx context.Context, op cluster.Submit) (job string, err error)
}

// Driver runs the searches during one leadership. All its fields must be set.
type Driver struct {
	State
	Propose    func(cluster.Op) (job string, err error)
	NotLeading error                                        // Propose wraps it if the command may or may not have been committed
	Changed    func() <-chan struct{}                       // returns a channel that the next change of the state closes
	Await      func(context.Context, <-chan struct{}) error // waits for such a channel
	Notify     func()                                       // tells watchers that a Reason has changed
	Workers    func() int                                   // counts those that are alive
	Settled    time.Time                                    // when all workers have had the time to connect
	ToJob      func(*cluster.Job) *pb.Job
	Jobs       Jobs
	Intake     *intake.Intake
	Log        *zap.Logger
	// HoldShards returns a context in which the shards of Jobs.Check stay until release is called.
	HoldShards func(context.Context) (_ context.Context, release func())

	blocked sync.Map // id of a search -> why its next trial cannot be submitted
}

// Run drives all running searches until the leadership ends.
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

// driveSearch runs a search to its end, unless ctx ends first.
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

// load waits until the texts of a search can be read. It returns nil if ctx ends first.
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

// Reason says why a search has failed, why its next trial cannot be submitted, or why none of
// its jobs is running.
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
			trial := tune.Trial{Number: i - 1}
			reason = fmt.Sprintf("%s (job %s): %s", trial.Name(), j.ID, j.Reason)
		}
	}
	return reason
}
