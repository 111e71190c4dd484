package worker

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// throughputInterval is the time between two reports of a worker's throughput.
const throughputInterval = 5 * time.Second

// effort is an amount of work, in records of mean length, and the time spent computing it.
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

// effort returns counters of this rank's training; only their differences have a meaning. Waiting
// and verification do not count.
func (g *generation) effort() effort {
	spent := g.times.Totals().Time
	computing := spent[timeline.Forward] + spent[timeline.Backward]
	if g.task.localSteps > 0 { // each lane has updates of its own
		computing += spent[timeline.Update]
	}
	return effort{g.worked, computing.Seconds()}
}

// reportThroughput tells the coordinator how fast this rank has computed since the last report, if
// the next one is due.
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
