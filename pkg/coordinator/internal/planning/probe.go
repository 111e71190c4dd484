package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// linkProbeTTL is how long the result of a network probe stays valid.
	linkProbeTTL = time.Hour
	// A network probe measures first the latency and then the bandwidth. Each phase ignores workers that do not respond
	// within its timeout.
	latencyProbeTimeout, rateProbeTimeout = 5 * time.Second, 10 * time.Second
)

// linkProbe is the result of measuring the network links in a ring of machines. It holds the lowest bandwidth and the
// highest latency of any link. The zero value means that nothing was measured.
type linkProbe struct {
	bitsPerSecond float64
	links         int // the number of links whose bandwidth was measured
	latency       time.Duration
	at            time.Time // when the probe finished
}

// linkProbes caches the results of recent network probes. The zero value is ready to use.
type linkProbes struct {
	mu     sync.Mutex // guards the fields below
	recent map[string]linkProbe
	// probing is closed when the running probe finishes, and is nil if no probe is running. Only one probe may run at a
	// time, because two concurrent probes would each measure half of the bandwidth.
	probing chan struct{}
}

// measureLink is a function that asks one worker to measure its network link to another worker. It returns nil if the
// measurement fails.
type measureLink func(ctx context.Context, from cluster.Worker, r *pb.MeasureLinkRequest) *pb.MeasureLinkResponse

func probeKey(u cluster.Usable) string {
	var key strings.Builder
	for _, w := range u.Machines {
		fmt.Fprintln(&key, w.ID, w.Incarnation)
	}
	return key.String()
}

// get returns the cached network measurements for the given set of machines, or the zero value if there are none.
func (p *linkProbes) get(u cluster.Usable) linkProbe {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.recent, func(_ string, probe linkProbe) bool { return time.Since(probe.at) >= linkProbeTTL })
	return p.recent[probeKey(u)]
}

// refresh probes the network between the machines in u, unless a recent result is cached. Concurrent callers share one
// probe's result, even if that probe fails.
func (p *linkProbes) refresh(ctx context.Context, u cluster.Usable, measure measureLink) {
	began := time.Now()
	needed := func() bool {
		old := p.get(u)
		known := old.links > 0 || old.latency > 0 && u.BitsPerSecond > 0
		return len(u.Machines) > 1 && !known && !old.at.After(began)
	}

	for ctx.Err() == nil && needed() {
		if other := p.acquire(); other != nil {
			select {
			case <-other:
			case <-ctx.Done():
			}
			continue
		}
		if needed() { // Check again, because another probe may have finished just before acquire.
			p.run(ctx, u, measure)
		}
		p.release()
		return
	}
}

// acquire tries to take the right to run a probe. On success it returns nil, and the caller must call release.
// Otherwise it returns a channel that is closed when the running probe finishes.
func (p *linkProbes) acquire() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.probing != nil {
		return p.probing
	}
	p.probing = make(chan struct{})
	return nil
}

func (p *linkProbes) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.probing)
	p.probing = nil
}

// run probes the network and caches the result. It measures the latency first, while the links are idle. It then
// measures the bandwidth, unless a training job has already done so.
func (p *linkProbes) run(ctx context.Context, u cluster.Usable, measure measureLink) {
	var probe linkProbe
	for _, link := range measure.ring(ctx, u.Machines, false, latencyProbeTimeout) {
		probe.latency = max(probe.latency, time.Duration(link.LatencyNanos))
	}
	if u.BitsPerSecond == 0 {
		for _, link := range measure.ring(ctx, u.Machines, true, rateProbeTimeout) {
			if probe.links == 0 || link.BitsPerSecond < probe.bitsPerSecond {
				probe.bitsPerSecond = link.BitsPerSecond
			}
			probe.links++
		}
	}
	if ctx.Err() != nil { // Do not cache an interrupted probe, because its slowest links may be missing.
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recent == nil {
		p.recent = map[string]linkProbe{}
	}
	probe.at = time.Now()
	p.recent[probeKey(u)] = probe
}

// ring makes every machine measure its link to the next machine in the ring. All links are measured at the same time,
// because an all-reduce also uses them at the same time. Failed measurements are left out of the result.
func (measure measureLink) ring(ctx context.Context, machines []cluster.Worker, rate bool, timeout time.Duration) []*pb.MeasureLinkResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	links := make([]*pb.MeasureLinkResponse, len(machines))
	var all sync.WaitGroup
	for i, from := range machines {
		next := machines[(i+1)%len(machines)]
		r := &pb.MeasureLinkRequest{To: &pb.Member{WorkerId: next.ID, Address: next.Address, Origin: next.Origin}, Rate: rate}
		all.Go(func() { links[i] = measure(ctx, from, r) })
	}
	all.Wait()
	return slices.DeleteFunc(links, func(link *pb.MeasureLinkResponse) bool { return link == nil })
}

// measureLink asks a worker over gRPC to measure one link. It returns nil if the measurement fails.
func (s *Surveyor) measureLink(ctx context.Context, from cluster.Worker, r *pb.MeasureLinkRequest) (link *pb.MeasureLinkResponse) {
	conn, err := s.Dial(from.ID, from.Address)
	if err == nil {
		link, err = pb.NewLinkMeterClient(conn).Measure(ctx, r)
	}
	if err != nil {
		s.Log.Info("could not probe a link", zap.String("from", from.ID), zap.String("to", r.To.WorkerId), zap.Error(err))
	}
	return link
}
