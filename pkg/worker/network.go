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
	networkEvery  = 5 * time.Second // time between two reports to the coordinator
	networkCovers = 3               // number of reporting intervals over which each report's measurements are taken
	// probeEvery is the time between network probes while the worker spends most of its time waiting for other ranks.
	// At other times, the worker probes only every slowProbeEvery.
	probeEvery     = time.Second
	slowProbeEvery = 10 * time.Second
	// probeTimeout is the time after which a network probe is abandoned.
	probeTimeout = 3 * time.Second
	// probeFraction is the largest fraction of the time that probes may occupy a link whose speed has already been
	// measured.
	probeFraction = 0.1
	// saturatedRest is the pause between network probes (timed test transfers) when the probes to all other workers
	// time out. Such probes cannot show which link is slow. They also cost more than their duration suggests, because
	// their data are still sent after the timeout.
	saturatedRest = 5 * time.Minute
	// maxProbeTargets is the maximum number of other workers that one worker probes. It chooses the workers that follow
	// it in the ring.
	maxProbeTargets = 16
	// keptProbes is the number of recent probe durations that are kept for each network link. Once there are at least
	// minProbes, the second shortest is reported. This filters out noise: a busy machine delays only some probes,
	// whereas a bad link delays nearly all of them.
	keptProbes, minProbes = 5, 3
)

// network monitors the network during training. It measures how long this worker waits for the other ranks and how long
// test transfers (probes) to them take, and reports both to the coordinator.
type network struct {
	*generation
	others []*pb.Member
	// took holds the durations of the latest probes for each worker id, oldest first.
	took map[string][]time.Duration
	// checked is the time at which forgetInterrupted last ran.
	checked time.Time
	// past holds the worker's cumulative step counts and times at each of the most recent reports. Each entry was taken
	// at the end of a step.
	past []timeline.Totals
}

// tuning tracks when a new all-reduce ring has finished warming up. Step times are not representative before then.
//
// The first step includes extra work for scaling the gradients and for verification. In the next steps, the ring tries
// different groupings of the gradient buckets. During the first selectorUpdates parameter updates it also tries
// different all-reduce algorithms.
type tuning struct {
	updates int
	// endedAt is the number of steps that the worker's timeline had recorded when the warm-up ended. It is 0 during the
	// warm-up.
	endedAt atomic.Int64
}

const selectorUpdates = 7

// stepped counts a parameter update, and records when the all-reduce ring's warm-up has ended. It must be called after
// every update. The boolean argument is true once the ranks have chosen how to group their gradient buckets.
func (t *tuning) stepped(times *timeline.Recorder, ranks int, grouped bool) {
	t.updates++
	if t.endedAt.Load() == 0 && grouped && (ranks == 1 || t.updates >= selectorUpdates) {
		t.endedAt.Store(times.LastStep().Steps)
	}
}

// after reports whether the given snapshot of the worker's step counts and times was taken before the all-reduce ring
// finished warming up.
func (t *tuning) after(at timeline.Totals) bool {
	ended := t.endedAt.Load()
	return ended == 0 || at.Steps < ended
}

// watchNetwork starts a goroutine that monitors the network. The caller must call the returned function, which ends the
// goroutine and waits for it.
func (g *generation) watchNetwork(ctx context.Context) (stop func()) {
	if g.probe == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	n := &network{generation: g, others: remoteMembers(g.members, g.rank), took: map[string][]time.Duration{}, checked: time.Now()}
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

// remoteMembers returns the workers whose network links the given rank should measure. They are the workers that follow
// it in the ring and run on other machines.
func remoteMembers(members []*pb.Member, rank int) (out []*pb.Member) {
	host := func(m *pb.Member) string {
		// Ignore the error: the ring has already connected to this address, so it is valid.
		h, _, _ := net.SplitHostPort(m.Address)
		return h
	}
	for d := 1; d < len(members) && len(out) < maxProbeTargets; d++ {
		if m := members[(rank+d)%len(members)]; host(m) != host(members[rank]) || m.Origin != members[rank].Origin {
			out = append(out, m)
		}
	}
	return out
}

// run probes the other workers in turn and sends periodic reports, until ctx is done.
func (n *network) run(ctx context.Context) {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	n.past = []timeline.Totals{n.times.Totals()}
	reported, tried, next := time.Now(), time.Time{}, 0
	var rest time.Duration // minimum pause after the last probe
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
		if n.forgetInterrupted() {
			rest = 0 // Measure these links anew.
		}
		if time.Since(reported) >= networkEvery {
			n.report()
			reported = time.Now()
		}
	}
}

// restAfter returns how long to pause after a probe of the given duration, on a link whose speed is already known.
func (n *network) restAfter(probe time.Duration) time.Duration {
	for _, m := range n.others {
		if took := n.took[m.WorkerId]; len(took) == 0 || slices.Max(took) < probeTimeout {
			return time.Duration(float64(probe) * (1/probeFraction - 1))
		}
	}
	return saturatedRest
}

// try probes worker m and records the duration. A probe that times out is recorded too. Any other failure is ignored,
// because it reveals nothing about the speed of the link.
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

// forgetInterrupted discards the probes of the links that the loss of the leader has interrupted, and reports whether
// it has discarded any.
//
// A worker behind NAT can only be reached with the leader's help. While the leader is lost, probes to such a worker time
// out, and the first probe afterwards is slow because it has to find the route again. A ring that the lost leader
// relayed stands still during the same time, so the scheduler would blame that worker's network and remove the worker.
func (n *network) forgetInterrupted() (found bool) {
	now := time.Now()
	for _, m := range n.others {
		if len(n.took[m.WorkerId]) > 0 && n.interrupted(m, n.checked) {
			delete(n.took, m.WorkerId)
			found = true
		}
	}
	n.checked = now
	return found
}

// spent returns how long the worker trained between two snapshots of its timeline, and how much of that time it spent
// waiting for other ranks.
func spent(from, to timeline.Totals) (all, waiting time.Duration) {
	for _, p := range []timeline.Phase{timeline.Data, timeline.Forward, timeline.Backward, timeline.Waiting, timeline.Update} {
		all += to.Time[p] - from.Time[p]
	}
	return all, to.Time[timeline.Waiting] - from.Time[timeline.Waiting]
}

// waits reports whether the worker has spent more than half of its training time since the last reported step waiting
// for other ranks.
func (n *network) waits() bool {
	all, waiting := spent(n.past[len(n.past)-1], n.times.Totals())
	return waiting > all/2
}

// report sends the network measurements to the coordinator. It sends nothing if they cover too little training time.
//
// A report normally covers whole steps. If no step has ended since the last report, the unfinished step is reported
// only if the worker has spent most of it waiting for other ranks.
func (n *network) report() {
	from, last, now := n.past[0], n.past[len(n.past)-1], n.times.LastStep()
	if now.Steps > last.Steps {
		n.past = append(n.past, now)
		n.past = n.past[max(0, len(n.past)-networkCovers):]
	} else {
		from, now = last, n.times.Totals()
		if !n.waits() {
			return
		}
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
	// The leader may have failed without this worker having noticed yet, and the probes would then be too slow. The
	// report must therefore not be repeated to the next leader, which would blame a worker's network.
	n.outbox.SessionFact(n.task.job, factNetwork, &pb.ConnectRequest{Message: &pb.ConnectRequest_Network{Network: m}})
}
