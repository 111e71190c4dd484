// Package recorder keeps the measurements of all jobs on a coordinator's disk, for the web UI and for later leaders.
//
// The losses of single steps are too many for the Raft log, so only the leader receives them, and it keeps them in memory. To make
// them outlast the leader, every coordinator watches every job through the same RPC as a user does, and writes what it receives to a
// run: a folder in the format of package runs. Each coordinator therefore has all measurements, whichever of them leads.
//
// Recording takes one goroutine and one stream for each job that has not ended.
package recorder

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/hpsearch"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// recordEvery is the time between two searches for new jobs to record.
const recordEvery = time.Second

// pruneAfter is the number of runs that are recorded between two deletions of old ones, which look at every run.
const pruneAfter = 100

// State is the part of the replicated state that a Recorder reads; see replica.FSM.
type State interface {
	Job(id string) (*cluster.Job, error)
	Recent() []*cluster.Job
}

// Config connects a Recorder to a coordinator.
type Config struct {
	// Dir is the directory for the runs, and KeepRuns is the number of runs to keep there.
	Dir      string
	KeepRuns int
	// Temporary means that the coordinator ends with the command that started it.
	Temporary bool

	State    State
	Searches hpsearch.State
	// Text returns a text of a job, which may be in the blob store.
	Text func(ctx context.Context, inline []byte, stored cluster.Blob) ([]byte, error)
	// DialSelf returns the connection to this coordinator, which forwards calls to the leader.
	DialSelf func() (*grpc.ClientConn, error)
	Log      *zap.Logger
}

// Recorder records the jobs of a cluster on one coordinator.
type Recorder struct {
	Config
	Store runs.Store
	Index *runs.Index // lists them on the web UI

	trials hpsearch.Labeler
	// complete has the jobs that had ended when their runs were found complete; only Run uses it.
	complete map[*cluster.Job]bool

	mu   sync.Mutex      // guards busy
	busy map[string]bool // jobs that are being recorded

	// After a restore all jobs need a run at once. catchingUp bounds the work for those that have ended, which would
	// starve Raft, and the other two the stored texts in memory.
	catchingUp, beginning, describing slots

	following sync.WaitGroup // the goroutines that record them
}

// New returns a Recorder. It records nothing until Run is called.
func New(conf Config) *Recorder {
	store := runs.Store{Dir: conf.Dir}
	return &Recorder{Config: conf, Store: store, Index: runs.NewIndex(store), busy: map[string]bool{},
		catchingUp: make(slots, 4), beginning: make(slots, 2), describing: make(slots, 8),
		trials: hpsearch.Labeler{State: conf.Searches, Runs: store, Log: conf.Log}}
}

// Run records jobs until ctx ends, and returns when all their files are written.
func (r *Recorder) Run(ctx context.Context) {
	defer r.following.Wait()
	r.following.Go(func() { _, _ = r.Index.List() }) // so that the web UI opens quickly the first time
	for unpruned := pruneAfter; ctxtime.Sleep(ctx, recordEvery) == nil; {
		unpruned += r.beginAll(ctx)
		if unpruned > pruneAfter {
			unpruned = 0
			r.prune()
		}
		r.trials.Update(r.Recording)
	}
}

// beginAll starts to record the jobs that need it, and returns their number.
func (r *Recorder) beginAll(ctx context.Context) (begun int) {
	jobs := r.State.Recent()
	complete := make(map[*cluster.Job]bool, len(jobs))
	for _, j := range jobs {
		switch {
		case r.Recording(j.ID), intake.IsBenchmark(j), r.Recording(j.Follows.Job): // a successor copies the finished run
		case r.complete[j] || j.Phase.Ended() && r.Store.Has(j.ID):
			complete[j] = true
		default:
			r.mu.Lock()
			r.busy[j.ID] = true
			r.mu.Unlock()
			r.following.Go(func() { r.follow(ctx, j.ID) })
			begun++
		}
	}
	r.complete = complete
	return begun
}

// Recording reports whether a job is being recorded.
func (r *Recorder) Recording(job string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy[job]
}

// prune deletes the runs beyond KeepRuns, except those of jobs that are not archived, which would be recorded again.
func (r *Recorder) prune() {
	if err := r.Index.Prune(r.KeepRuns, func(id string) bool {
		j, err := r.State.Job(id)
		return err == nil && !j.Archived
	}); err != nil {
		r.Log.Warn("could not delete the measurements of old jobs", zap.Error(err))
	}
}

// follow records a job until it has ended.
func (r *Recorder) follow(ctx context.Context, id string) {
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.busy, id)
	}()
	j, err := r.State.Job(id)
	release := sync.OnceFunc(r.catchingUp.takeIf(err == nil && j.Phase.Ended()))
	defer release()
	if ctx.Err() != nil {
		return
	}
	run, err := r.Store.Continue(id)
	if err == nil {
		err = r.copy(ctx, run)
		release()
		err = errors.Join(err, r.describe(ctx, run), run.Close(r.events(id), ""))
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("could not keep the measurements of a job", zap.String("job", id), zap.Error(err))
		_ = ctxtime.Sleep(ctx, recordEvery*10)
	}
}

// begin records what never changes of a job, and reports whether that includes its job file.
func (r *Recorder) begin(ctx context.Context, run *runs.Recorder) (hasSpec bool, err error) {
	j, err := r.State.Job(run.ID())
	if err != nil {
		return false, nil // it was deleted
	}
	defer r.beginning.takeIf(j.Texts != cluster.Texts{})()
	r.trials.Join(run, j)
	if f := j.Follows; f.Job != "" {
		r.Store.Extend(run, runs.Follows{Run: f.Job, Epochs: f.Epochs, Steps: f.Steps})
	}
	about, _ := r.Text(ctx, j.About, j.Texts.About) // describe tries again
	spec, unread := r.Text(ctx, j.Spec, j.Texts.Spec)
	if unread == nil {
		err = run.SetJobFile(spec)
	}
	return unread == nil, errors.Join(err, run.Describe(&pb.DescribeResponse{About: about}))
}

// slots is a semaphore.
type slots chan struct{}

func (s slots) takeIf(needed bool) (release func()) {
	if !needed {
		return func() {}
	}
	s <- struct{}{}
	return func() { <-s }
}

// copy watches a job until it has ended, and passes all updates to its recorder.
func (r *Recorder) copy(ctx context.Context, run *runs.Recorder) error {
	conn, err := r.DialSelf()
	if err != nil {
		return err
	}
	hasSpec, err := r.begin(ctx, run)
	if err != nil {
		return err
	}
	for {
		stream, err := pb.NewJobsClient(conn).Watch(ctx, &pb.WatchRequest{JobId: run.ID(), AfterStep: run.LastStep(), WithoutSpec: hasSpec})
		var m *pb.WatchResponse
		for err == nil {
			if m, err = stream.Recv(); err == nil {
				if m.Job != nil {
					run.Log(r.events(run.ID()))
				}
				if err := run.Update(m.Job, m.Points); err != nil {
					return err
				}
			}
		}
		if errors.Is(err, io.EOF) || ctx.Err() != nil || status.Code(err) == codes.NotFound { // the last if it was deleted
			return nil
		}
		if err := ctxtime.Sleep(ctx, recordEvery); err != nil { // the leader changed
			return nil
		}
	}
}

// describe records the network, the data and the behaviour of a job that has ended.
func (r *Recorder) describe(ctx context.Context, run *runs.Recorder) error {
	if ctx.Err() != nil || r.Temporary { // this node ends with the command, which keeps the run itself
		return nil
	}
	conn, err := r.DialSelf()
	if err != nil {
		return err
	}
	if j, err := r.State.Job(run.ID()); err == nil {
		defer r.describing.takeIf(j.Texts != cluster.Texts{})()
	}
	d, err := pb.NewHistoryClient(conn).Describe(ctx, &pb.DescribeRequest{JobId: run.ID()})
	if err != nil {
		return nil // the job is gone, or this node stops: the run is worth keeping without
	}
	return run.Describe(d)
}

// events returns the log of a job as this node knows it.
func (r *Recorder) events(id string) []*pb.Event {
	j, err := r.State.Job(id)
	if err != nil {
		return nil
	}
	return convert.ToEvents(j.Events)
}

// Steps returns the recorded steps of a job after the given one.
func (r *Recorder) Steps(id string, after int64) []*pb.StepPoint {
	all, err := r.Store.Steps(id)
	if err != nil {
		return nil
	}
	var before cluster.Follows
	if j, err := r.State.Job(id); err == nil {
		before = j.Follows
	}

	var out []*pb.StepPoint
	for _, p := range all {
		p.GlobalStep -= before.Steps
		p.Epoch -= before.Epochs
		if p.GlobalStep > max(after, 0) {
			out = append(out, p.Proto())
		}
	}
	return out
}
