package worker

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	networkEvery  = 5 * time.Second // between reports
	networkCovers = 3               // such intervals
	// probeEvery is the time between probes of a worker that mostly waits for others, and
	// slowProbeEvery that of others.
	probeEvery     = time.Second
	slowProbeEvery = 10 * time.Second
	probeTimeout   = 3 * time.Second // after which a probe ends
	// probeFraction is the part of the time in which probes may use a link, once it was measured.
	probeFraction = 0.1
	// saturatedRest is the pause between probes if they time out on all links. The bytes of such a
	// probe still travel, so it costs more than its time, and it cannot tell the links apart.
	saturatedRest = 5 * time.Minute
	// probed is the number of members that one worker probes: the next ones in the ring.
	probed = 16
	// The time of a link is the second shortest of the last probes, once there are enough: a busy
	// machine may delay some of them, a bad link delays nearly all.
	keptProbes, minProbes = 5, 3
)

// network measures, while a generation trains, how much its worker waits and how long probes of the
// other members take, and tells the coordinator.
type network struct {
	*generation
	others []*pb.Member
	took   map[string][]time.Duration // by worker, the last one last
	past   []timeline.Totals          // at the ends of the last steps that were reported
}

// tuning notes when the steps of a generation have become steady. The first has probes and verification, and in
// the next ones the ring tries groupings of buckets and, for selectorUpdates, algorithms.
type tuning struct {
	updates int
	endedAt atomic.Int64 // the count of steps in the timeline; 0 until then
}

const selectorUpdates = 7

// stepped follows every update. grouped means that the ranks have chosen their grouping.
func (t *tuning) stepped(times *timeline.Recorder, ranks int, grouped bool) {
	if t.updates++; t.endedAt.Load() == 0 && grouped && (ranks == 1 || t.updates >= selectorUpdates) {
		t.endedAt.Store(times.LastStep().Steps)
	}
}

// after reports whether the tuning went on after a point of the timeline.
func (t *tuning) after(at timeline.Totals) bool {
	ended := t.endedAt.Load()
	return ended == 0 || at.Steps < ended
}

// watchNetwork starts to measure the network. The caller must call stop, which waits for the end.
func (g *generation) watchNetwork(ctx context.Context) (stop func()) {
	if g.probe == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	n := &network{generation: g, others: remoteMembers(g.members, g.rank), took: map[string][]time.Duration{}}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		n.run(ctx)
	}()
	return func() {
		cancel()
		<-ended
	}
}

// remoteMembers returns the next members in the ring that are on other machines.
func remoteMembers(members []*pb.Member, rank int) (out []*pb.Member) {
	host := func(m *pb.Member) string {
		h, _, _ := net.SplitHostPort(m.Address) // the ring has used the address
		return h
	}
	for d := 1; d < len(members) && len(out) < probed; d++ {
		if m := members[(rank+d)%len(members)]; host(m) != host(members[rank]) || m.Origin != members[rank].Origin {
			out = append(out, m)
		}
	}
	return out
}

// run probes one member after the other until ctx ends.
func (n *network) run(ctx context.Context) {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	n.past = []timeline.Totals{n.times.Totals()}
	reported, tried, next := time.Now(), time.Time{}, 0
	var rest time.Duration // after the last probe
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if len(n.others) > 0 && time.Since(tried) >= rest && (n.waits() || time.Since(tried) >= slowProbeEvery) {
			m, began := n.others[next%len(n.others)], time.Now()
			n.try(ctx, m)
			tried, rest = time.Now(), 0
			if len(n.took[m.WorkerId]) >= minProbes {
				rest = n.restAfter(tried.Sub(began))
			}
			next++
		}
		if time.Since(reported) >= networkEvery {
			n.report()
			reported = time.Now()
		}
	}
}

// restAfter returns the pause after a probe of a link that was measured before.
func (n *network) restAfter(probe time.Duration) time.Duration {
	for _, m := range n.others {
		if took := n.took[m.WorkerId]; len(took) == 0 || slices.Max(took) < probeTimeout {
			return time.Duration(float64(probe) * (1/probeFraction - 1))
		}
	}
	return saturatedRest
}

// try probes a member. Only errors that say nothing about the network do not count.
func (n *network) try(ctx context.Context, m *pb.Member) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	err := n.probe(limited, m)
	if ctx.Err() != nil || err != nil && !errors.Is(limited.Err(), context.DeadlineExceeded) {
		return
	}
	took := append(n.took[m.WorkerId], time.Since(began))
	n.took[m.WorkerId] = took[max(0, len(took)-keptProbes):]
}

// spent returns the time that the worker trained between two counts, and the part of it in which it
// only waited for others.
func spent(from, to timeline.Totals) (all, waiting time.Duration) {
	for _, p := range []timeline.Phase{timeline.Data, timeline.Forward, timeline.Backward, timeline.Waiting, timeline.Update} {
		all += to.Time[p] - from.Time[p]
	}
	return all, to.Time[timeline.Waiting] - from.Time[timeline.Waiting]
}

// waits reports whether the worker has mostly waited since the last step that it reported.
func (n *network) waits() bool {
	all, waiting := spent(n.past[len(n.past)-1], n.times.Totals())
	return waiting > all/2
}

// report tells the coordinator what was measured in whole steps, unless the worker mostly did something else
// than training. A step that has not ended is reported only if the worker has mostly waited in it.
func (n *network) report() {
	from, last, now := n.past[0], n.past[len(n.past)-1], n.times.LastStep()
	if now.Steps > last.Steps {
		n.past = append(n.past, now)
		n.past = n.past[max(0, len(n.past)-networkCovers):]
	} else if from, now = last, n.times.Totals(); !n.waits() {
		return
	}
	all, waiting := spent(from, now)
	if all < networkEvery*3/2 {
		return
	}
	m := &pb.Network{
		JobId: n.task.job, Generation: n.assignment.Generation, Tuning: n.tuning.after(from),
		Steps: now.Steps - from.Steps, Seconds: all.Seconds(), WaitingSeconds: waiting.Seconds(), Probes: map[string]float64{},
	}
	for id, took := range n.took {
		if len(took) >= minProbes {
			m.Probes[id] = slices.Sorted(slices.Values(took))[1].Seconds()
		}
	}
	n.outbox.Fact(n.task.job, factNetwork, &pb.ConnectRequest{Message: &pb.ConnectRequest_Network{Network: m}})
}
