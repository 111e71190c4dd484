package coordinator

import (
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// measured keeps a report about the speed of a worker or its network. It returns false for others.
func (l *leader) measured(s *session, job string, m *pb.ConnectRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch m := m.Message.(type) {
	case *pb.ConnectRequest_Pace:
		s.throughput, s.throughputAt = cluster.Pace{Job: job, Generation: m.Pace.GetGeneration(), Records: m.Pace.GetRecordsPerSecond()}, time.Now()
	case *pb.ConnectRequest_Network:
		s.network, s.networkAt = toNetwork(job, m.Network), time.Now()
	default:
		return false
	}
	return true
}

// toNetwork translates a worker's report about the network.
func toNetwork(job string, n *pb.Network) cluster.Network {
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	out := cluster.Network{
		Job: job, Generation: n.Generation, Steps: int(n.Steps),
		Time: seconds(n.Seconds), Waiting: seconds(n.WaitingSeconds), Probes: make(map[string]time.Duration, len(n.Probes)),
	}
	for id, took := range n.Probes {
		out.Probes[id] = seconds(took)
	}
	return out
}
