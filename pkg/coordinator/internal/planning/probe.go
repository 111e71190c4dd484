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

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// linkProbeTTL is how long a probe counts.
	linkProbeTTL = time.Hour
	// The two rounds of a probe go on without the workers that take longer than this.
	latencyProbeTimeout, rateProbeTimeout = 5 * time.Second, 10 * time.Second
)

// linkProbe has the worst values of the links in a ring of machines. The zero value knows nothing.
type linkProbe struct {
	bitsPerSecond float64
	links         int // whose rate is known
	latency       time.Duration
	at            time.Time // when it ended
}

// linkProbes keeps the recent probes of a leader. The zero value is ready.
type linkProbes struct {
	mu     sync.Mutex // guards what follows
	recent map[string]linkProbe
	// probing is closed when the running probe ends; nil if there is none. Two at once would each see half of the rate.
	probing chan struct{}
}

// measureLink asks a worker to measure a link. It returns nil if that fails.
type measureLink func(ctx context.Context, from cluster.Worker, r *pb.MeasureLinkRequest) *pb.MeasureLinkResponse

func probeKey(u cluster.Usable) string {
	var key strings.Builder
	for _, w := range u.Machines {
		fmt.Fprintln(&key, w.ID, w.Incarnation)
	}
	return key.String()
}

// get returns the recent probe of some machines, or the zero value.
func (p *linkProbes) get(u cluster.Usable) linkProbe {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.recent, func(_ string, probe linkProbe) bool { return time.Since(probe.at) >= linkProbeTTL })
	return p.recent[probeKey(u)]
}

// refresh probes machines that have no recent probe. Callers that wait for a probe share its result, even a failure.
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
		if needed() { // another probe may have ended just before acquire
			p.run(ctx, u, measure)
		}
		p.release()
		return
	}
}

// acquire returns nil if the caller may probe, and must then call release. Otherwise it returns the channel to wait for.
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

// run probes first the latency, on links without load, and then the rate, unless a job has measured it.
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
	if ctx.Err() != nil { // the slowest links may be missing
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

// ring lets all machines measure their link to the next at once, as an all-reduce uses them. It omits the failures.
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

// measureLink calls a real worker. Those of release 0.8 answer probes, but send none.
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
