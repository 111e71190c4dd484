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

// world connects a generation with the other workers. Tests simulate it.
type world interface {
	// connect joins the ring of an assignment. leave gives up the place in it, and notifies
	// neighbours that still wait.
	connect(ctx context.Context, a *pb.Assignment, rank int) (r ring, leave func(), err error)
	// fetch calls use with the encoded state of another worker. If whole is set, it does so only after all
	// of it has arrived and was verified, unless the disk has no room for it. The bytes pass through
	// the reader that through returns, as they arrive.
	fetch(ctx context.Context, source *pb.Member, want *pb.FetchStateRequest, whole bool, through func(io.Reader) io.Reader, use func(io.Reader) error) error
	// publish offers an encoded state of size bytes to workers that fetch it, until withdraw is called.
	publish(want *pb.FetchStateRequest, size int64, encode func(io.Writer) error) (withdraw func())
}

// generation is one membership of this worker in the ring of a job. It goes
// through
//
//	join -> agree -> train -> finish -> (wait for an order)
//
// and may be stopped at any moment, with the replica intact. Only the goroutine that runs
// the generation touches the replica.
type generation struct {
	world
	probe      probe // nil if the network is not measured
	tcp        *slowStart
	task       *task
	replica    *replica
	rank       int
	members    []*pb.Member
	assignment *pb.Assignment
	// speaks is set on the rank that reports progress.
	speaks bool
	// withRelease08 is set if a member runs that release, which lacks replica.digest and packed stripes.
	withRelease08 bool
	// stages is set if all members can gather Muon's updates in stages.
	stages bool
	// allowStripes is AllowPackedStripes of the ring, or nil if it has no stripes.
	allowStripes func()
	// finished is set when this rank has done its part of the whole job.
	finished bool
	// skipsCheckpoint is set if the last state is saved only after an error, or when the worker stops.
	skipsCheckpoint bool

	verifier verifier
	tuning   tuning
	poller   *poller
	balancer *balancer // nil if the lanes are the same in every step

	ring     ring
	times    *timeline.Recorder
	saver    *saver
	audit    *audit
	reporter *reporter
	outbox   *session.Outbox
	log      *zap.Logger

	supervision *supervision
	shown       int64 // the last step whose point the client has got with a result

	reportedAt time.Time // when this worker last reported its throughput
	reported   effort    // what it had done then
	worked     float64   // see effort.records
	epochBegan time.Time // when this worker started the epoch's first step; zero if it did not
}

// run trains until the job is done, the generation breaks, or hardStop ends. If softStop ends, it only
// finishes the current step. When the job is done or results differ, run stays in the ring until softStop ends, so that
// slower neighbours can finish.
func (g *generation) run(hardStop, softStop context.Context) error {
	stopReading := g.readAhead(softStop)
	g.reporter.work.pause()
	connected := g.tcp.connecting(g.task.job)
	r, leave, err := g.connect(softStop, g.assignment, g.rank)
	connected()
	stopReading()
	if g.reporter.work.resume(); err != nil {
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
		g.log.Error("results differ", zap.Error(wrong))
		g.outbox.Fact(g.task.job, factMismatch, wrong.message(g.task.job))
	} else if err != nil {
		return err
	}
	return cmp.Or(err, g.reporter.work.await(softStop))
}

// readAhead asks for the first shards of a new job, so that they arrive while the ranks connect and agree. The
// transfers outlast stop.
func (g *generation) readAhead(ctx context.Context) (stop func()) {
	if g.task.begin == nil || g.task.feed != nil || g.assignment.Generation > 1 || g.assignment.Checkpoint != nil || len(g.members) == 1 {
		return func() {}
	}
	first, err := g.task.train(ctx, g.lanes(), position{})
	if err != nil {
		return func() {} // training reports it
	}
	return first.Close
}

func (g *generation) work(hardStop, softStop context.Context) error {
	if err := g.agree(softStop); err != nil {
		return err
	}
	defer g.watchNetwork(softStop)() // not before: probes would slow the transfer of the state, and measure it
	g.replica.learner.WatchProgress(func(done float64) error {
		g.reporter.computed(done)
		return context.Cause(hardStop)
	})
	g.reporter.begin(g.task, g.assignment.Generation, g.replica, g.speaks)
	if err := g.evaluateStart(hardStop); err != nil {
		return err
	}
	if g.task.refit == nil { // it starts from them again
		g.replica.forgetStart()
	}
	if err := g.train(hardStop, softStop); err != nil {
		return err
	}
	return g.finish(hardStop, softStop)
}

// lanes returns the lanes of this rank.
func (g *generation) lanes() []int { return g.lanesAt(0) }

// lanesAt returns the lanes of the rank that is some places further in the ring.
func (g *generation) lanesAt(offset int) []int {
	own := g.members[(g.rank+offset)%len(g.members)].Lanes
	lanes := make([]int, len(own))
	for i, l := range own {
		lanes[i] = int(l)
	}
	return lanes
}
