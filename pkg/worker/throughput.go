package worker

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// throughputInterval is the time between two reports of a worker's throughput.
const throughputInterval = 5 * time.Second

// effort is a number of training records together with the time spent computing them. Each text is weighted by its
// length relative to the mean length.
type effort struct{ records, seconds float64 }

func (e effort) plus(o effort) effort  { return effort{e.records + o.records, e.seconds + o.seconds} }
func (e effort) minus(o effort) effort { return effort{e.records - o.records, e.seconds - o.seconds} }
func (e effort) halved() effort        { return effort{float64(e.records / 2), float64(e.seconds / 2)} }

// speed returns records per second, or 0 if nothing was measured.
func (e effort) speed() float64 {
	if e.seconds <= 0 {
		return 0
	}
	return e.records / e.seconds
}

// effort returns running totals of the records that this rank has trained on and of the time spent computing them. Only
// the difference between two results is meaningful. Time spent on waiting and on verification is excluded.
func (g *generation) effort() effort {
	spent := g.times.Totals().Time
	computing := spent[timeline.Forward] + spent[timeline.Backward]
	// With local steps, the parameter updates count as computing time too, because their cost grows with this rank's
	// share of the batch.
	if g.task.localSteps > 0 {
		computing += spent[timeline.Update]
	}
	return effort{g.worked, computing.Seconds()}
}

// reportThroughput sends this rank's speed since the previous report to the coordinator, at most once per
// throughputInterval.
func (g *generation) reportThroughput() {
	now := time.Now()
	if now.Sub(g.reportedAt) < throughputInterval {
		return
	}
	total := g.effort()
	if speed := total.minus(g.reported).speed(); !g.reportedAt.IsZero() && speed > 0 {
		g.outbox.Fact(g.task.job, factThroughput, &pb.ConnectRequest{Message: &pb.ConnectRequest_Pace{Pace: &pb.Pace{
			JobId: g.task.job, Generation: g.assignment.Generation, RecordsPerSecond: speed,
		}}})
	}
	g.reportedAt, g.reported = now, total
}
