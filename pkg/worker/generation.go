package worker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// world is the interface through which a training worker communicates with the other workers of its job. Tests replace
// it with a simulation.
type world interface {
	// connect joins the all-reduce ring described by the assignment. The returned function disconnects from the ring
	// and notifies any neighbors that are still waiting.
	connect(ctx context.Context, a *pb.Assignment, rank int) (r ring, leave func(), err error)
	// fetch downloads the encoded training state of another worker, and passes it to the last callback.
	//
	// If the boolean argument is true, the whole state is first written to disk and verified, unless the disk is full.
	// The first callback wraps the incoming stream, which lets the caller forward the bytes as they arrive.
	fetch(ctx context.Context, source *pb.Member, want *pb.FetchStateRequest, whole bool, through func(io.Reader) io.Reader, use func(io.Reader) error) error
	// publish offers an encoded training state of the given size to other workers, until the returned function is
	// called.
	publish(want *pb.FetchStateRequest, size int64, encode func(io.Writer) error) (withdraw func())
}

// generation runs this worker's part of a job for as long as the set of workers stays the same. Whenever a worker joins
// or leaves, the leader starts a new generation. A generation goes through these phases:
//
//	join -> agree -> train -> finish -> (wait for an order)
//
// It may be stopped at any moment, and leaves the training state (the replica) intact. Only the goroutine that runs the
// generation accesses the replica.
type generation struct {
	world
	prober
	tcp        *slowStart
	task       *task
	replica    *replica
	rank       int
	members    []*pb.Member
	assignment *pb.Assignment
	// reportsProgress is true on the one rank that reports the job's progress to the coordinator and uploads the model.
	reportsProgress bool
	// allowStripes lets the ring split long all-reduces over several connections (see
	// [allreduce.Ring.AllowPackedStripes]). It is nil if the ring is not an *allreduce.Ring.
	allowStripes func()
	// finished is true once this rank has completed its part of the whole job.
	finished bool
	// skipsCheckpoint is true if the job ends without a last checkpoint. The final state is then saved only after an
	// error or when the worker shuts down.
	skipsCheckpoint bool

	verifier verifier
	tuning   tuning
	poller   *poller
	// balancer redistributes the work among the ranks in every step. It is nil if the job does not balance its load.
	balancer *balancer

	ring     ring
	times    *timeline.Recorder
	saver    *saver
	audit    *audit
	reporter *reporter
	outbox   *session.Outbox
	log      *zap.Logger

	supervision *supervision
	// shown is the last step whose loss has been sent to the client's callback.
	shown int64

	reportedAt time.Time // when this worker last reported its throughput
	// reported holds this rank's totals of trained records and compute time at the last throughput report.
	reported effort
	// worked is the number of training records that this rank has computed. Each text is weighted by its length
	// relative to the mean length.
	worked float64
	// epochBegan is the time at which this worker started the first step of the current epoch. It is zero if the
	// current ring was formed in the middle of the epoch.
	epochBegan time.Time
}

// run joins the ring and trains until the job is done, the ring breaks, or hardStop is cancelled. If softStop is
// cancelled, run finishes the current step and returns.
//
// When the job is done or a mismatch has been found, run stays in the ring until softStop is cancelled, so that slower
// neighbors can finish their last all-reduce.
func (g *generation) run(hardStop, softStop context.Context) error {
	endReading := g.readAhead(softStop)
	g.reporter.work.pause()
	connected := g.tcp.connecting(g.task.job)
	r, leave, err := g.connect(softStop, g.assignment, g.rank)
	connected()
	endReading(err == nil)
	g.reporter.work.resume()
	if err != nil {
		return broken(g.members, err)
	}
	defer leave()
	defer func() { g.log.Info("generation ended", zap.Int64("bytes_sent", r.Sent())) }()
	g.ring = overlap.Timed(r, g.times, &g.reporter.work.busy)
	if striped, ok := r.(*allreduce.Ring); ok {
		g.allowStripes = striped.AllowPackedStripes
	}
	g.times.Begin(g.task.job)
	defer g.times.Enter(timeline.Idle)
	defer g.reporter.end()
	err = g.work(hardStop, softStop)
	wrong, differs := errors.AsType[*mismatchError](err)
	if differs {
		g.log.Error("the workers computed different results", zap.Error(wrong))
		g.outbox.Fact(g.task.job, factMismatch, wrong.message(g.task.job))
	} else if err != nil {
		return err
	}
	return cmp.Or(err, g.reporter.work.await(softStop))
}

// readAhead starts downloading the first shards of a new job, so that they arrive while the ranks are still connecting.
// It does so by opening a temporary batch loader. The returned function closes that loader, but downloads that have
// started continue. Its argument is true if the ring has connected.
//
// If the job balances its load, every rank needs the shards of all lanes for the first step. The returned function then
// waits for this rank's own shards. Once the ranks have compared their states, each can therefore fetch the other shards
// from their ranks, and the coordinator sends the dataset once instead of once for each rank.
func (g *generation) readAhead(ctx context.Context) (end func(connected bool)) {
	if g.task.begin == nil || g.task.feed != nil || g.assignment.Generation > 1 || g.assignment.Checkpoint != nil || len(g.members) == 1 {
		return func(bool) {}
	}
	// Ignore all errors here: training will read the data again and report them.
	first, err := g.task.train(ctx, g.lanes(), position{})
	if err != nil {
		return func(bool) {}
	}
	return func(connected bool) {
		if connected && g.task.movable != nil {
			_, _ = first.Next(ctx)
		}
		first.Close()
	}
}

func (g *generation) work(hardStop, softStop context.Context) error {
	if err := g.agree(softStop); err != nil {
		return err
	}
	// Start measuring the network only now. Earlier probes would have slowed down the transfer of the training state,
	// and been distorted by it.
	defer g.watchNetwork(softStop)()
	g.replica.learner.WatchProgress(func(done float64) error {
		g.reporter.computed(done)
		return context.Cause(hardStop)
	})
	g.reporter.begin(g.task, g.assignment.Generation, g.replica, g.reportsProgress)
	if err := g.evaluateStart(hardStop); err != nil {
		return err
	}
	// Free the initial weights, unless the job will retrain from them at the end (data.refit).
	if g.task.refit == nil {
		g.replica.forgetStart()
	}
	if err := g.train(hardStop, softStop); err != nil {
		return err
	}
	return g.finish(hardStop, softStop)
}

// lanes returns the lanes (slices of the global batch) that the leader has assigned to this rank.
func (g *generation) lanes() []int { return g.lanesAt(0) }

// lanesAt returns the lanes (slices of the global batch) that are assigned to a rank. offset is that rank's distance
// from this rank along the ring.
func (g *generation) lanesAt(offset int) []int {
	own := g.members[(g.rank+offset)%len(g.members)].Lanes
	lanes := make([]int, len(own))
	for i, l := range own {
		lanes[i] = int(l)
	}
	return lanes
}
