package sessions

import (
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// recordMeasurement stores a worker's report about its throughput or its network. It returns false if m is any other
// kind of message.
func (srv *Server) recordMeasurement(s *session, job string, m *pb.ConnectRequest) bool {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	switch m := m.Message.(type) {
	case *pb.ConnectRequest_Pace:
		p := cluster.Pace{Job: job, Generation: m.Pace.GetGeneration()}
		p.Records = s.paces.Add(placement.Series{Job: job, Generation: p.Generation}, m.Pace.GetRecordsPerSecond())[0]
		s.throughput, s.throughputAt = p, time.Now()
	case *pb.ConnectRequest_Network:
		s.network, s.networkAt = toNetwork(job, m.Network, &s.steps), time.Now()
	default:
		return false
	}
	return true
}

// toNetwork converts a worker's network report. It smooths the reported times per step by averaging them with the
// earlier reports in meter.
func toNetwork(job string, n *pb.Network, meter *placement.Meter) cluster.Network {
	seconds := func(s float64) time.Duration { return time.Duration(math.Round(s * float64(time.Second))) }
	if n.Steps == 0 { // Keep a report without a complete step out of the average, which its short times would lower.
		meter = new(placement.Meter)
	}
	steps := float64(max(n.Steps, 1))
	mean := meter.Add(placement.Series{Job: job, Generation: n.Generation, Tuning: n.Tuning}, n.Seconds/steps, (n.Seconds-n.WaitingSeconds)/steps)
	out := cluster.Network{
		Job: job, Generation: n.Generation, Steps: int(n.Steps), Tuning: n.Tuning,
		Time: seconds(steps * mean[0]), Waiting: seconds(steps * (mean[0] - mean[1])), Probes: make(map[string]time.Duration, len(n.Probes)),
	}
	for id, took := range n.Probes {
		out.Probes[id] = seconds(took)
	}
	return out
}
