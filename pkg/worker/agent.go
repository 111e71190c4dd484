package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var (
	// errSuperseded is the cause of a cancelled generation that a new order replaces.
	errSuperseded = errors.New("superseded by a new order")
	// errStopping is the cause of a generation that ends because the worker stops.
	errStopping = errors.New("the worker stops")
)

// agent carries out orders by running generations. It has at most one job:
//
//	        Assignment             Assignment, same job, higher generation
//	free -------------> assigned ---+
//	 ^                   |   ^      |
//	 +----- Release -----+   +------+
//
// An assignment to another job implies the release from the first. A repeated order
// changes nothing. The job's state stays in memory from one generation to the next,
// until the worker becomes free. An invitation is an assignment that only prepares the job.
type agent struct {
	world
	probe   probe // nil if the network is not measured
	tcp     *slowStart
	id      string
	threads int
	orders  <-chan session.Order
	prepare func(ctx context.Context, a *pb.Assignment) (*task, error)
	newest  func(job string, decode checkpoint.Decoder) (*checkpoint.State, error) // nil if there is none
	save    func(job string, keep int, s *checkpoint.State, written func()) (checkpoint.Entry, error)
	remove  func(job string) // deletes the files of a job
	// use protects the files of a job from eviction, and released is told of every release.
	use      func(job string) (done func())
	released func(*pb.Release)
	upload   func(*pb.Release)            // obeys hand_over
	watch    func() (deleted func() bool) // see disk.Disk.Watch
	// stores replicates checkpoints to the coordinators and copies to S3; restore fetches one.
	stores, copies *disk.Replicator
	restore        func(ctx context.Context, job string, k *pb.Checkpoint, decode checkpoint.Decoder) (*checkpoint.State, error)
	memory         *budget
	outbox         *session.Outbox
	reporter       *reporter
	times          *timeline.Recorder
	audit          *audit
	log            *zap.Logger

	// stopTimeout is how long a worker that stops may take to finish its step.
	stopTimeout time.Duration
	supervision *supervision

	job *assigned // nil if the worker is free
}

// assigned is the job of the agent. The goroutine of the current generation owns task,
// replica and saver until ended is closed.
type assigned struct {
	id         string
	generation uint64
	cancel     context.CancelCauseFunc // ends the generation at once
	leave      context.CancelCauseFunc // ends it after its step
	ended      chan struct{}
	unpin      func() // lets its files be evicted

	preparing  *preparation // nil before it starts and after it ends
	deleted    func() bool  // watches the caches since the preparation began
	reload     bool         // the last generation failed on this worker's disk or data
	first      atomic.Bool  // this worker has rank 0, which copies the checkpoints
	mismatch   error        // once set, no state with this key can be trusted
	delivered  bool         // this worker has stored the model beside a last checkpoint, and has nothing to hand over
	saveFailed bool         // the last checkpoint did; only the saver uses it
	leaving    bool         // no step follows the next checkpoint
	task       *task
	replica    *replica
	saver      *saver
}

// assign starts a generation, unless it or a later one has already started.
func (a *agent) assign(ctx context.Context, want *pb.Assignment) {
	if a.job != nil && a.job.id == want.JobId && a.job.generation >= want.Generation {
		return
	}
	rank := slices.IndexFunc(want.Members, func(m *pb.Member) bool { return m.WorkerId == a.id })
	if rank < 0 && !want.Invited {
		a.log.Error("assignment without this worker", zap.String("job", want.JobId), zap.Uint64("generation", want.Generation))
		return
	}
	if a.job != nil && a.job.id != want.JobId {
		a.release()
	}
	if a.job == nil {
		a.job = &assigned{id: want.JobId, unpin: a.use(want.JobId)}
		a.throttle(want.JobId)
		a.stores.Forget(want.JobId) // the job has dropped the warning of a failed hand-over
	} else {
		a.job.stop()
	}
	a.outbox.Forget(want.JobId, factBroken, factFailed, factDone, factThroughput, factNetwork, factReady)
	j := a.job
	a.reporter.attend(j.id, want.Generation)
	hardStop, cancel := context.WithCancelCause(a.reporter.work.watching(context.WithoutCancel(ctx)))
	softStop, leave := context.WithCancelCause(hardStop)
	heard := context.AfterFunc(ctx, func() { leave(errStopping) })
	j.generation, j.cancel, j.leave, j.ended = want.Generation, cancel, leave, make(chan struct{})
	go func() {
		defer close(j.ended)
		defer heard()
		a.reporter.work.resume()
		defer a.reporter.work.pause()
		a.attempt(hardStop, softStop, j, want, rank)
	}()
}

// leave ends the current generation after the step in progress, which therefore counts for all
// ranks, unless that takes longer than stopTimeout. Then it saves the state and hands it over, because all
// workers of the job may be stopping.
func (a *agent) leave() {
	j := a.job
	if j == nil || a.stopTimeout == 0 {
		a.announce()
		return
	}
	late := time.NewTimer(a.stopTimeout)
	defer late.Stop()
	select {
	case <-j.ended:
	case <-late.C:
		j.stop()
	}
	a.announce()
	if !j.unsaved() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), a.stopTimeout+blobstore.ReadTime(j.replica.bytes))
	defer cancel()
	if err := errors.Join(j.saveLast(ctx), a.handOver(j)); err != nil {
		a.log.Warn("could not save the state before stopping", zap.String("job", j.id), zap.Error(err))
	}
}

// announce tells the coordinator that this worker stops, so that the job goes on without it.
func (a *agent) announce() {
	a.outbox.Fact("", factLeaving, &pb.ConnectRequest{Message: &pb.ConnectRequest_Leaving{Leaving: &pb.Leaving{}}})
}

// attempt runs one generation and reports why it ended. When softStop ends, so does the generation,
// at the next step boundary; when hardStop ends, it ends at once. After a panic attempt drops the job's
// state, which may be half changed. It does so last, because that waits for a checkpoint in
// progress, and the other ranks need the report.
func (a *agent) attempt(hardStop, softStop context.Context, j *assigned, want *pb.Assignment, rank int) {
	err := func() (err error) {
		defer panics.Catch(&err)
		for {
			err := a.work(hardStop, softStop, j, want, rank)
			if softStop.Err() != nil || !j.lostFiles(err) {
				return err
			}
			if j.reload = true; !want.Invited { // the next generation prepares the job again
				return &brokenError{err: fmt.Errorf("cached files were deleted, and will be fetched again: %w", err)}
			}
		}
	}()
	var panicked *panics.Error
	if errors.As(err, &panicked) {
		defer a.drop(j)
		a.log.Error("panic in a job", zap.String("job", j.id), zap.Error(err), zap.ByteString("stack", panicked.Stack))
		err = fmt.Errorf("panic in job %s: %v", j.id, panicked.Value)
	}
	if j.replica == nil || !j.replica.held {
		a.reporter.forget()
	}
	if wrong, ok := errors.AsType[*mismatchError](err); ok {
		j.mismatch = wrong // the generation has reported it
	} else if softStop.Err() == nil {
		if want.Invited { // the report may arrive after the invitation has ended, and must not fail the job then
			err = &localError{err: err}
		}
		j.reload = j.reload || errors.As(err, new(*localError))
		a.report(j, err)
	}
}

// drop forgets everything about j, including its state.
func (a *agent) drop(j *assigned) {
	a.unload(j)
	a.discard(j)
	a.reporter.forget()
}

// work runs one generation of j.
func (a *agent) work(hardStop, softStop context.Context, j *assigned, want *pb.Assignment, rank int) error {
	log := a.log.With(zap.String("job", j.id), zap.Uint64("generation", j.generation))
	if j.delivered = false; j.mismatch != nil {
		return j.mismatch
	}
	if j.reload { // the disk or data may have been repaired
		a.unload(j)
	}
	if j.task == nil {
		t, err := a.ready(softStop, j, want)
		if err != nil {
			return err
		}
		j.task = t
		j.saver = &saver{Saver: disk.NewSaver(j.id, func(s *checkpoint.State, written func()) (checkpoint.Entry, error) {
			return a.keepQuickly(j, t, s, written)
		}, a.outbox, log)}
	}
	if j.first.Store(rank == 0); want.Invited {
		return a.standBy(softStop, j, log)
	}
	if j.task.begin != nil {
		j.task.begin(hardStop, want.Members)
	}
	g := &generation{
		world: a.world, task: j.task, rank: rank, members: want.Members, assignment: want, supervision: a.supervision,
		probe: a.probe, tcp: a.tcp, saver: j.saver, audit: a.audit, reporter: a.reporter, times: a.times, outbox: a.outbox, log: log,
	}
	if err := a.fitReplica(j, g.lanes(), g.widest(), log); err != nil {
		return err
	}
	g.replica = j.replica
	if err := a.restoreDurable(softStop, j, want); err != nil {
		return err
	}
	err := g.run(hardStop, softStop)
	j.delivered = g.finished && g.speaks && !g.skipsCheckpoint
	if g.finished {
		a.stores.Cancel(j.id)
	}
	return err
}

// standBy answers an invitation. It reads the weights, reports that the worker is ready, and waits for the next order.
func (a *agent) standBy(ctx context.Context, j *assigned, log *zap.Logger) error {
	if j.replica == nil {
		if err := a.fitReplica(j, []int{0}, []int{0}, log); err != nil {
			return err
		}
	}
	log.Info("ready to join")
	a.outbox.Fact(j.id, factReady, &pb.ConnectRequest{Message: &pb.ConnectRequest_Ready{Ready: &pb.Ready{JobId: j.id}}})
	return a.reporter.work.await(ctx)
}

// report tells the coordinator why a generation ended.
func (a *agent) report(j *assigned, err error) {
	log := a.log.With(zap.String("job", j.id), zap.Uint64("generation", j.generation), zap.Error(err))
	var broken *brokenError
	if errors.As(err, &broken) {
		log.Warn("ring broken", zap.String("suspect", broken.suspect))
		var held *pb.Cursor
		if j.replica != nil && j.replica.held {
			held = j.replica.at.cursor()
			a.reporter.keep(j.id, j.replica.at)
		}
		a.outbox.Fact(j.id, factBroken, &pb.ConnectRequest{Message: &pb.ConnectRequest_RingBroken{RingBroken: &pb.RingBroken{
			JobId: j.id, Generation: j.generation, SuspectWorkerId: broken.suspect, Error: err.Error(), Held: held,
		}}})
		return
	}
	var local *localError
	log.Error("job failed")
	var history []*pb.EpochResult // complete, because a search compares trials by their epochs
	if j.replica != nil && j.task != nil {
		history = historyMessage(j.task.metrics, shorten(j.replica.history))
	}
	a.outbox.Fact(j.id, factFailed, &pb.ConnectRequest{Message: &pb.ConnectRequest_JobFailed{JobFailed: &pb.JobFailed{
		JobId: j.id, Generation: j.generation, Error: err.Error(), WorkerOnly: errors.As(err, &local), History: history,
	}}})
}

// stop ends the current generation and waits for it.
func (j *assigned) stop() {
	if j.cancel != nil {
		j.cancel(errSuperseded)
		<-j.ended
	}
}

// release drops the job, so that the worker is free.
func (a *agent) release() {
	j := a.job
	if j == nil {
		return
	}
	j.stop()
	a.job = nil
	j.abandon()
	a.supervision.forget()
	a.reporter.forget()
	a.reporter.attend("", 0)
	a.outbox.Forget(j.id, factBroken, factFailed, factDone, factThroughput, factNetwork, factReady)
	a.drop(j)
	j.unpin()
	a.throttle("")
}

// throttle tells the replicators which job trains.
func (a *agent) throttle(job string) {
	a.stores.Throttle(job)
	a.copies.Throttle(job)
}

// unload closes the job's data and its saver, but keeps its state in memory.
func (a *agent) unload(j *assigned) {
	if j.replica != nil { // a checkpoint may still be syncing
		defer a.reporter.work.allow(blobstore.ReadTime(j.replica.bytes))()
	}
	if j.saver != nil {
		j.saver.Close()
	}
	if j.task != nil {
		if err := j.task.close(); err != nil {
			a.log.Warn("could not close the job's data", zap.String("job", j.id), zap.Error(err))
		}
	}
	j.saver, j.task, j.reload = nil, nil, false
}

// Topics of facts (see outbox).
const (
	factBroken     = "ring broken"
	factFailed     = "failed"
	factDone       = "done"
	factThroughput = "pace"

	factMismatch = "mismatch"
	factNetwork  = "network"
	factReady    = "ready"
	factLeaving  = "leaving" // of no job
	factVacated  = "vacated" // of no job, so that there is only one
)
