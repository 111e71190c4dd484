package coordinator

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"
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

// runsDir is the folder in the data directory for the measurements of jobs.
const runsDir = "runs"

// records keeps the measurements of all jobs on this node's disk. Every coordinator watches the
// jobs as users do, so each has all measurements, whichever node leads.
type records struct {
	c     *Coordinator
	store runs.Store
	index *runs.Index // lists them on the web UI

	trials hpsearch.Labeler
	// complete has the jobs that had ended when their runs were found complete; only run uses it.
	complete map[*cluster.Job]bool

	mu   sync.Mutex      // guards busy
	busy map[string]bool // jobs that are being recorded

	// After a restore all jobs need a run at once. catchingUp bounds the work for those that have ended, which would
	// starve Raft, and the other two the stored texts in memory.
	catchingUp, beginning, describing slots

	following sync.WaitGroup // the goroutines that record them
}

func newRecords(c *Coordinator) *records {
	store := runs.Store{Dir: filepath.Join(c.conf.DataDir, runsDir)}
	return &records{c: c, store: store, index: runs.NewIndex(store), busy: map[string]bool{},
		catchingUp: make(slots, 4), beginning: make(slots, 2), describing: make(slots, 8),
		trials: hpsearch.Labeler{State: c.searchState(), Runs: store, Log: c.log}}
}

// run records jobs until ctx ends, and returns when all their files are written.
func (r *records) run(ctx context.Context) {
	defer r.following.Wait()
	r.following.Go(func() { _, _ = r.index.List() }) // so that the web UI opens quickly the first time
	for unpruned := pruneAfter; ctxtime.Sleep(ctx, recordEvery) == nil; {
		if unpruned += r.beginAll(ctx); unpruned > pruneAfter {
			unpruned = 0
			r.prune()
		}
		r.trials.Update(r.recording)
	}
}

// beginAll starts to record the jobs that need it, and returns their number.
func (r *records) beginAll(ctx context.Context) (begun int) {
	jobs := r.c.fsm.Recent()
	complete := make(map[*cluster.Job]bool, len(jobs))
	for _, j := range jobs {
		switch {
		case r.recording(j.ID), intake.IsBenchmark(j), r.recording(j.Follows.Job): // a successor copies the finished run
		case r.complete[j] || j.Phase.Ended() && r.store.Has(j.ID):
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

func (r *records) recording(job string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy[job]
}

// prune deletes the runs beyond KeepRuns, except those of jobs that are not archived, which would be recorded again.
func (r *records) prune() {
	if err := r.index.Prune(r.c.conf.KeepRuns, func(id string) bool {
		j, err := r.c.fsm.Job(id)
		return err == nil && !j.Archived
	}); err != nil {
		r.c.log.Warn("could not delete the measurements of old jobs", zap.Error(err))
	}
}

// follow records a job until it has ended.
func (r *records) follow(ctx context.Context, id string) {
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.busy, id)
	}()
	j, err := r.c.fsm.Job(id)
	release := sync.OnceFunc(r.catchingUp.takeIf(err == nil && j.Phase.Ended()))
	defer release()
	if ctx.Err() != nil {
		return
	}
	run, err := r.store.Continue(id)
	if err == nil {
		err = r.copy(ctx, run)
		release()
		err = errors.Join(err, r.describe(ctx, run), run.Close(r.events(id), ""))
	}
	if err != nil && ctx.Err() == nil {
		r.c.log.Warn("could not keep the measurements of a job", zap.String("job", id), zap.Error(err))
		_ = ctxtime.Sleep(ctx, recordEvery*10)
	}
}

// begin records what never changes of a job, and reports whether that includes its job file.
func (r *records) begin(ctx context.Context, run *runs.Recorder) (hasSpec bool, err error) {
	j, err := r.c.fsm.Job(run.ID())
	if err != nil {
		return false, nil // it was deleted
	}
	defer r.beginning.takeIf(j.Texts != cluster.Texts{})()
	r.trials.Join(run, j)
	if f := j.Follows; f.Job != "" {
		r.store.Extend(run, runs.Follows{Run: f.Job, Epochs: f.Epochs, Steps: f.Steps})
	}
	about, _ := r.c.files.Text(ctx, j.About, j.Texts.About) // describe tries again
	spec, unread := r.c.files.Text(ctx, j.Spec, j.Texts.Spec)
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
func (r *records) copy(ctx context.Context, run *runs.Recorder) error {
	conn, err := r.c.conns.get(r.c.conf.Advertise)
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
func (r *records) describe(ctx context.Context, run *runs.Recorder) error {
	if ctx.Err() != nil || r.c.conf.BaseInPlace { // this node ends with the command, which keeps the run itself
		return nil
	}
	conn, err := r.c.conns.get(r.c.conf.Advertise)
	if err != nil {
		return err
	}
	if j, err := r.c.fsm.Job(run.ID()); err == nil {
		defer r.describing.takeIf(j.Texts != cluster.Texts{})()
	}
	d, err := pb.NewHistoryClient(conn).Describe(ctx, &pb.DescribeRequest{JobId: run.ID()})
	if err != nil {
		return nil // the job is gone, or this node stops: the run is worth keeping without
	}
	return run.Describe(d)
}

// events returns the log of a job as this node knows it.
func (r *records) events(id string) []*pb.Event {
	j, err := r.c.fsm.Job(id)
	if err != nil {
		return nil
	}
	return convert.ToEvents(j.Events)
}

// steps returns the recorded steps of a job after the given one.
func (r *records) steps(id string, after int64) []*pb.StepPoint {
	all, err := r.store.Steps(id)
	if err != nil {
		return nil
	}
	var before cluster.Follows
	if j, err := r.c.fsm.Job(id); err == nil {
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
