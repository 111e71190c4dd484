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
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var (
	// errSuperseded is the cancellation cause when a new order from the leader ends the current training run
	// (generation).
	errSuperseded = errors.New("the leader has given this worker a new assignment")
	// errStopping is the cancellation cause when training ends because the worker is shutting down.
	errStopping = errors.New("the worker is stopping")
)

// agent carries out the leader's orders to join or leave a job. For each assignment it runs a generation, which is a
// period of training with one fixed set of workers. The agent has at most one job at a time:
//
//	        Assignment             Assignment, same job, higher generation
//	free -------------> assigned ---+
//	 ^                   |   ^      |
//	 +----- Release -----+   +------+
//
// An assignment to a different job implies a release from the current job. A repeated order has no effect. The job's
// training state stays in memory from one generation to the next, until the worker becomes free. An invitation is an
// assignment that only asks the worker to prepare the job.
type agent struct {
	world
	prober
	tcp     *slowStart
	id      string
	threads int
	orders  <-chan session.Order
	prepare func(ctx context.Context, a *pb.Assignment) (*task, error)
	// newest loads the job's newest local checkpoint. It returns nil if there is no checkpoint.
	newest func(job string, decode checkpoint.Decoder) (*checkpoint.State, error)
	save   func(job string, keep int, s *checkpoint.State, written func()) (checkpoint.Entry, error)
	remove func(job string) // deletes the files of a job
	// use protects a job's files from cache eviction until the function that it returns is called.
	//
	// released notifies the disk cache that the leader has released this worker from a job. It is not called if the
	// leader's order deletes the job or requests an upload.
	use      func(job string) (done func())
	released func(*pb.Release)
	// upload uploads the job's newest checkpoint when the leader requests it with Release.HandOver.
	upload func(*pb.Release)
	// watch starts watching the disk cache. It returns a function that reports whether cached files have been deleted
	// since then. See [disk.Disk.Watch].
	watch func() (deleted func() bool)
	// stores uploads checkpoints to the coordinators, and copies uploads them to S3. The restore function downloads a
	// checkpoint from either place.
	stores, copies *disk.Replicator
	restore        func(ctx context.Context, job string, k *pb.Checkpoint, decode checkpoint.Decoder) (*checkpoint.State, error)
	memory         *budget
	outbox         *session.Outbox
	reporter       *reporter
	times          *timeline.Recorder
	audit          *audit
	log            *zap.Logger

	// stopTimeout is how long the worker may take to finish its current step when it shuts down.
	stopTimeout time.Duration
	supervision *supervision

	job *assigned // nil if the worker is free
}

// assigned holds the state of the job to which this worker is assigned. While the training goroutine runs, no other
// goroutine may use the fields task, replica and saver. When the training goroutine exits, the channel in the "ended"
// field is closed.
type assigned struct {
	id         string
	generation uint64
	// cancel stops training immediately.
	cancel context.CancelCauseFunc
	// leave stops training after the step in progress.
	leave context.CancelCauseFunc
	ended chan struct{}
	// unpin allows the job's files to be evicted from the cache again.
	unpin func()

	// preparing is the background work that is fetching and opening the job's files, or nil if none is running.
	preparing *preparation
	// deleted reports whether cached files have been deleted since the job's preparation began.
	deleted func() bool
	// reload is true if training failed because of this worker's disk or data, so that the job must be prepared again.
	reload bool
	// first is true if this worker has rank 0, which is the rank that uploads the checkpoints.
	first atomic.Bool
	// mismatch is set once the workers' results have differed. From then on, no state stored under this job id can be
	// trusted.
	mismatch error
	// delivered is true if this worker has uploaded the final model, and the job's last checkpoint was not skipped. The
	// worker then does not need to save a checkpoint when it leaves the job.
	delivered bool
	// saveFailed is true if the last checkpoint could not be written. Only the saver uses this field.
	saveFailed bool
	// leaving is true if the worker is leaving the job, so that training will not continue after the next checkpoint.
	leaving bool
	task    *task
	replica *replica
	saver   *saver
}

// assign starts a goroutine that trains with the set of workers (the generation) given in the assignment. It does
// nothing if that generation or a later one has already been started.
func (a *agent) assign(ctx context.Context, want *pb.Assignment) {
	if a.job != nil && a.job.id == want.JobId && a.job.generation >= want.Generation {
		return
	}
	rank := slices.IndexFunc(want.Members, func(m *pb.Member) bool { return m.WorkerId == a.id })
	if rank < 0 && !want.Invited {
		a.log.Error("ignored the leader's order to train a job, because the order does not list this worker", zap.String("job", want.JobId), zap.Uint64("generation", want.Generation))
		return
	}
	if a.job != nil && a.job.id != want.JobId {
		a.release()
	}
	if a.job == nil {
		a.job = &assigned{id: want.JobId, unpin: a.use(want.JobId)}
		a.throttle(want.JobId)
		// The coordinator has dropped any earlier warning about failed checkpoint uploads for this job. Drop the
		// worker's own record of the warning too, so that the next failed upload raises the warning again.
		a.stores.Forget(want.JobId)
	} else {
		a.job.stop()
	}
	// Reports about the previous generation are obsolete, so stop resending them.
	a.outbox.Forget(want.JobId, factBroken, factFailed, factDone, factThroughput, factNetwork, factReady)
	j := a.job
	a.reporter.setJob(j.id, want.Generation)
	// Cancelling hardStop interrupts training immediately, while cancelling softStop lets the current step finish. A
	// shutdown of the worker cancels only softStop.
	hardStop, cancel := context.WithCancelCause(a.reporter.work.watching(context.WithoutCancel(ctx)))
	softStop, leave := context.WithCancelCause(hardStop)
	stopWatchingShutdown := context.AfterFunc(ctx, func() { leave(errStopping) })
	j.generation, j.cancel, j.leave, j.ended = want.Generation, cancel, leave, make(chan struct{})
	go func() {
		defer close(j.ended)
		defer stopWatchingShutdown()
		a.reporter.work.resume()
		defer a.reporter.work.pause()
		a.attempt(hardStop, softStop, j, want, rank)
	}()
}

// leave takes the worker out of its job during shutdown. It waits up to stopTimeout for the step in progress, so that
// all ranks complete that step. It then saves the training state and queues it for upload, because all other workers of
// the job may be shutting down too.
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
		a.log.Warn("could not save the job's training state before this worker stopped", zap.String("job", j.id), zap.Error(err))
	}
}

// announce notifies the coordinator that this worker is shutting down, so that the job continues without it.
func (a *agent) announce() {
	a.outbox.Fact("", factLeaving, &pb.ConnectRequest{Message: &pb.ConnectRequest_Leaving{Leaving: &pb.Leaving{}}})
}

// attempt trains with one set of workers (a generation), and reports to the coordinator why that ended. Cancelling
// softStop ends training at the next step boundary, and cancelling hardStop ends it immediately.
//
// After a panic, attempt drops the job's training state, which may be half updated. It sends its report first, because
// dropping the state waits for any checkpoint in progress, and the other ranks cannot continue without the report.
func (a *agent) attempt(hardStop, softStop context.Context, j *assigned, want *pb.Assignment, rank int) {
	err := func() (err error) {
		defer panics.Catch(&err)
		for {
			err := a.work(hardStop, softStop, j, want, rank)
			if softStop.Err() != nil || !j.lostFiles(err) {
				return err
			}
			// Cached files were deleted, so the job must be prepared again. An invited worker retries right away. A
			// ring member reports a broken ring, and prepares the job when it gets its next assignment.
			j.reload = true
			if !want.Invited {
				return &brokenError{err: fmt.Errorf("the job's cached files were deleted from this worker's disk; it will fetch them "+
					"again automatically: %w", err)}
			}
		}
	}()
	var panicked *panics.Error
	if errors.As(err, &panicked) {
		defer a.drop(j)
		a.log.Error("panic in a job", zap.String("job", j.id), zap.Error(err), zap.ByteString("stack", panicked.Stack))
		err = fmt.Errorf("panic in job %s: %v; this is a bug in lockstep, so please report it", j.id, panicked.Value)
	}
	if j.replica == nil || !j.replica.held {
		a.reporter.forget()
	}
	if wrong, ok := errors.AsType[*mismatchError](err); ok {
		j.mismatch = wrong // generation.run has already reported the mismatch to the coordinator.
	} else if softStop.Err() == nil {
		// If an error occurs while this worker is only invited (asked to prepare the job, not yet to train it), blame
		// this worker alone. The error report may arrive after the invitation has ended, and must not fail the whole
		// job then.
		if want.Invited {
			err = &localError{err: err}
		}
		j.reload = j.reload || errors.As(err, new(*localError))
		a.report(j, err)
	}
}

// drop closes the data of job j and frees its training state.
func (a *agent) drop(j *assigned) {
	a.unload(j)
	a.discard(j)
	a.reporter.forget()
}

// work prepares job j if necessary, and then trains it with the workers listed in the assignment until that generation
// ends.
func (a *agent) work(hardStop, softStop context.Context, j *assigned, want *pb.Assignment, rank int) error {
	log := a.log.With(zap.String("job", j.id), zap.Uint64("generation", j.generation))
	j.delivered = false
	if j.mismatch != nil {
		return j.mismatch
	}
	// Prepare the job again after a local failure, because the disk or the data may have been repaired since.
	if j.reload {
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
	j.first.Store(rank == 0)
	if want.Invited {
		return a.standBy(softStop, j, log)
	}
	j.task.members = want.Members
	if j.task.begin != nil {
		j.task.begin(hardStop, want.Members)
	}
	g := &generation{
		world: a.world, task: j.task, rank: rank, members: want.Members, assignment: want, supervision: a.supervision,
		prober: a.prober, tcp: a.tcp, saver: j.saver, audit: a.audit, reporter: a.reporter, times: a.times, outbox: a.outbox, log: log,
	}
	if err := a.fitReplica(j, g.lanes(), g.widest(), log); err != nil {
		return err
	}
	g.replica = j.replica
	if err := a.restoreDurable(softStop, j, want); err != nil {
		return err
	}
	err := g.run(hardStop, softStop)
	j.delivered = g.finished && g.reportsProgress && !g.skipsCheckpoint
	if g.finished {
		a.stores.Cancel(j.id)
	}
	return err
}

// standBy handles an invitation, which asks the worker to get ready to join a running job. It loads the weights,
// reports that the worker is ready, and waits for the next order.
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

// report sends the error that ended training to the coordinator: RingBroken if the job can continue with a new ring,
// and JobFailed otherwise.
func (a *agent) report(j *assigned, err error) {
	log := a.log.With(zap.String("job", j.id), zap.Uint64("generation", j.generation), zap.Error(err))
	var broken *brokenError
	if errors.As(err, &broken) {
		log.Warn("training was interrupted; the job will continue once its workers have reconnected", zap.String("suspect", broken.suspect))
		var held *pb.Cursor
		if j.replica != nil && j.replica.held {
			held = j.replica.at.cursor()
			a.reporter.keep(j.id, j.replica.at)
		}
		a.outbox.Fact(j.id, factBroken, &pb.ConnectRequest{Message: &pb.ConnectRequest_RingBroken{RingBroken: &pb.RingBroken{
			JobId: j.id, Generation: j.generation, SuspectWorkerId: broken.suspect, Error: forUsers(err), Held: held,
		}}})
		return
	}
	var local *localError
	log.Error("job failed")
	// Send the results of the finished epochs with the failure, because a hyperparameter search compares its trials by
	// those results.
	var history []*pb.EpochResult
	if j.replica != nil && j.task != nil {
		history = historyMessage(j.task.metrics, shorten(j.replica.history))
	}
	a.outbox.Fact(j.id, factFailed, &pb.ConnectRequest{Message: &pb.ConnectRequest_JobFailed{JobFailed: &pb.JobFailed{
		JobId: j.id, Generation: j.generation, Error: err.Error(), WorkerOnly: errors.As(err, &local), History: history,
	}}})
}

// stop interrupts training immediately and waits for the training goroutine to exit.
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
	a.reporter.setJob("", 0)
	a.outbox.Forget(j.id, factBroken, factFailed, factDone, factThroughput, factNetwork, factReady)
	a.drop(j)
	j.unpin()
	a.throttle("")
}

// throttle rate-limits the checkpoint uploads of the job that is now training. An empty job lifts the limit.
func (a *agent) throttle(job string) {
	a.stores.Throttle(job)
	a.copies.Throttle(job)
}

// unload closes the job's datasets and its checkpoint saver, but keeps the training state in memory.
func (a *agent) unload(j *assigned) {
	// Extend the watchdog's timeout, because closing the saver waits for any checkpoint that is still being synced.
	if j.replica != nil {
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

// These topics label the reports that the worker sends again whenever it reconnects to a leader. A report replaces an
// older one with the same job and topic. See [session.Outbox.Fact].
const (
	factBroken     = "ring broken"
	factFailed     = "failed"
	factDone       = "done"
	factThroughput = "pace"

	factMismatch = "mismatch"
	factNetwork  = "network"
	factReady    = "ready"
	factLeaving  = "leaving" // sent with an empty job id
	// factVacated is sent with an empty job id, so that each report replaces the previous one, whatever its job.
	factVacated = "vacated"
)
