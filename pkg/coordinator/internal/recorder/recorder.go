// Package recorder saves the training metrics of all jobs on a coordinator's disk, for the web UI and for later
// leaders.
//
// Per-step metrics are too numerous for the Raft log, so only the leader receives them, and it keeps them in memory. To
// make them outlive the leader, every coordinator watches every job through the same RPC that users call. It writes
// what it receives to a run, which is a directory in the format of package runs. Each coordinator therefore has all
// metrics, whichever of them is the leader.
//
// Recording takes one goroutine and one stream for each job that has not ended, but keeps no file open.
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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/hpsearch"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// recordEvery is how often the Recorder looks for new jobs to record.
const recordEvery = time.Second

// pruneAfter is the number of new runs after which old runs are pruned. Pruning is infrequent because it scans every
// run.
const pruneAfter = 100

// State is the part of the replicated state that a Recorder reads. [replica.FSM] implements it.
type State interface {
	Job(id string) (*cluster.Job, error)
	Recent() []*cluster.Job
}

// Config holds the settings and dependencies of a Recorder.
type Config struct {
	// Dir is the directory for the runs, and KeepRuns is the number of runs to keep there.
	Dir      string
	KeepRuns int
	// Temporary means that the coordinator shuts down when the command that started it exits.
	Temporary bool

	State    State
	Searches hpsearch.State
	// Text returns the content of a job's field, such as its job file, which is either stored inline or in the blob
	// store.
	Text func(ctx context.Context, inline []byte, stored cluster.Blob) ([]byte, error)
	// DialSelf returns a connection to this coordinator, which forwards RPCs to the leader.
	DialSelf func() (*grpc.ClientConn, error)
	Log      *zap.Logger
}

// Recorder saves the training metrics of all of a cluster's jobs on one coordinator's disk.
type Recorder struct {
	Config
	Store runs.Store
	Index *runs.Index // lists the recorded runs for the web UI

	trials hpsearch.Labeler
	// complete caches the ended jobs that are known to be fully recorded. Only the goroutine of Run uses it.
	complete map[*cluster.Job]bool

	mu   sync.Mutex      // guards the field busy
	busy map[string]bool // jobs that are being recorded

	// After a backup is restored, all of its jobs must be recorded at once, so these semaphores limit the load. The
	// first limits how many ended jobs are recorded concurrently, so that Raft is not starved. The other two limit how
	// many large job files and manifests are in memory.
	catchingUp, beginning, describing slots

	following sync.WaitGroup // tracks the goroutines that record jobs
}

// New returns a Recorder. It records nothing until Run is called.
func New(conf Config) *Recorder {
	r := &Recorder{Config: conf, busy: map[string]bool{}, catchingUp: make(slots, 4), beginning: make(slots, 2), describing: make(slots, 8)}
	r.Store = runs.Store{Dir: conf.Dir, Recording: r.Recording}
	r.Index = runs.NewIndex(r.Store)
	r.trials = hpsearch.Labeler{State: conf.Searches, Runs: r.Store, Log: conf.Log}
	return r
}

// Run records jobs until ctx is canceled. It returns after all files have been written.
func (r *Recorder) Run(ctx context.Context) {
	defer r.following.Wait()
	r.following.Go(func() { _, _ = r.Index.List() }) // Warm up the index, so that the web UI's first page loads quickly.
	for unpruned := pruneAfter; ctxtime.Sleep(ctx, recordEvery) == nil; {
		unpruned += r.beginAll(ctx)
		if unpruned > pruneAfter {
			unpruned = 0
			r.prune()
		}
		r.trials.Update(r.Recording)
	}
}

// beginAll starts recording every job that is not recorded yet, and returns how many it started.
func (r *Recorder) beginAll(ctx context.Context) (begun int) {
	jobs := r.State.Recent()
	complete := make(map[*cluster.Job]bool, len(jobs))
	for _, j := range jobs {
		switch {
		// A job that continues an earlier job must wait until that job is fully recorded, because its run starts with a
		// copy of the earlier run.
		case r.Recording(j.ID), intake.IsBenchmark(j), r.Recording(j.Follows.Job):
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

// prune deletes the oldest runs until KeepRuns remain. It spares the runs of unarchived jobs, because those would
// immediately be recorded again.
func (r *Recorder) prune() {
	if err := r.Index.Prune(r.KeepRuns, func(id string) bool {
		j, err := r.State.Job(id)
		return err == nil && !j.Archived
	}); err != nil {
		r.Log.Warn("could not delete the metrics of old jobs", zap.Error(err))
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
		r.Log.Warn("could not save the metrics of a job", zap.String("job", id), zap.Error(err))
		_ = ctxtime.Sleep(ctx, recordEvery*10)
	}
}

// begin records the parts of a job that never change, such as its job file. hasSpec is false if the job file could not
// be read.
func (r *Recorder) begin(ctx context.Context, run *runs.Recorder) (hasSpec bool, err error) {
	j, err := r.State.Job(run.ID())
	if err != nil {
		return false, nil // The job was deleted, so there is nothing to record.
	}
	defer r.beginning.takeIf(j.Texts != cluster.Texts{})()
	r.trials.Join(run, j)
	if f := j.Follows; f.Job != "" {
		r.Store.Extend(run, runs.Follows{Run: f.Job, Epochs: f.Epochs, Steps: f.Steps})
	}
	// Ignore the error: describe fetches the description again when the job has ended.
	about, _ := r.Text(ctx, j.About, j.Texts.About)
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

// copy watches a job until it has ended, and writes every update to the job's recorded run on disk.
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
		// Stop if the job has ended, the coordinator is shutting down, or the job was deleted (NotFound).
		if errors.Is(err, io.EOF) || ctx.Err() != nil || status.Code(err) == codes.NotFound {
			return nil
		}
		// The stream broke, usually because the leader changed. Wait, and then watch again.
		if err := ctxtime.Sleep(ctx, recordEvery); err != nil {
			return nil
		}
	}
}

// describe records the description of an ended job's network and dataset, and the evaluation of its model.
func (r *Recorder) describe(ctx context.Context, run *runs.Recorder) error {
	// A temporary coordinator skips this step, because the command that started it records the run itself.
	if ctx.Err() != nil || r.Temporary {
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
		// The run is still worth keeping without the description. The usual cause is that the job was deleted, or that
		// this node is shutting down.
		return nil
	}
	return run.Describe(d)
}

// events returns a job's event log from this node's copy of the replicated state.
func (r *Recorder) events(id string) []*pb.Event {
	j, err := r.State.Job(id)
	if err != nil {
		return nil
	}
	return convert.ToEvents(j.Events)
}

// Steps returns a job's recorded per-step metrics for all steps after the given step.
func (r *Recorder) Steps(id string, after int64) []*pb.StepPoint {
	all, err := r.Store.Steps(id)
	if err != nil {
		return nil
	}
	// If the job continues an earlier job, its run also contains the earlier job's steps. Renumber the steps so that
	// they count from the start of this job.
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
