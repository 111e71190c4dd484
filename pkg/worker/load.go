package worker

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// loadWindow is the period over which the load statistics are averaged. If a step takes longer, they cover one step.
const loadWindow = 3 * time.Second

// load computes the worker's recent throughput and time per phase, for the heartbeats. It always measures from the end
// of one step to the end of another, so that long steps do not make the rates jump. It is not safe for concurrent use.
type load struct {
	times    *timeline.Recorder
	from, to timeline.Totals
}

// take returns the worker's current memory use and its recent training statistics.
func (l *load) take() *pb.Load {
	now := l.times.LastStep()
	switch {
	case l.times.Idle():
		l.from = l.times.Totals()
		l.to = l.from
	case now.Steps > l.to.Steps && (l.from == l.to || now.At-l.to.At >= loadWindow):
		l.from, l.to = l.to, now
	}
	m := &pb.Load{MemoryBytes: machine.Used()}
	steps := float64(l.to.Steps - l.from.Steps)
	if steps == 0 {
		return m
	}
	m.RecordsPerSecond = float64(l.to.Records-l.from.Records) / (l.to.At - l.from.At).Seconds()
	m.StepSeconds = map[string]float64{}
	for p := range timeline.Phases {
		if spent := l.to.Time[p] - l.from.Time[p]; spent > 0 {
			m.StepSeconds[p.String()] = spent.Seconds() / steps
		}
	}
	if ring := l.to.Time[timeline.Ring] - l.from.Time[timeline.Ring]; ring > 0 {
		m.RingBytesPerSecond = float64(l.to.Sent-l.from.Sent) / ring.Seconds()
	}
	return m
}
