package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	pingTimeout = 500 * time.Millisecond
)

// Nodes lists the coordinators and workers.
func (s *jobs) Nodes(ctx context.Context, _ *pb.NodesRequest) (*pb.NodesResponse, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	return &pb.NodesResponse{Coordinators: s.c.coordinators(ctx), Workers: l.workers()}, nil
}

// coordinators lists the nodes of the group. It checks concurrently which are alive.
func (c *Coordinator) coordinators(ctx context.Context) []*pb.Coordinator {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var out []*pb.Coordinator
	var wg sync.WaitGroup
	for id, a := range c.raft.Members() {
		node := &pb.Coordinator{Id: id, Address: a, Leader: id == c.conf.ID, Alive: id == c.conf.ID}
		out = append(out, node)
		if node.Alive {
			node.Version, node.CertificateEnds = buildinfo.Version(), toTime(c.conf.Security.Ends())
		} else {
			wg.Go(func() { c.ask(ctx, node) })
		}
	}
	wg.Wait()
	voters := c.raft.Voters()
	for _, n := range out {
		if n.Alive && n.Trouble == "" && voters[n.Id] == "" {
			n.Trouble = fmt.Sprintf("it has no vote yet; if adding it was interrupted, repeat `lockstep cluster add %s=%s`", n.Id, n.Address)
		}
	}
	slices.SortFunc(out, func(a, b *pb.Coordinator) int { return cmp.Compare(a.Id, b.Id) })
	return out
}

// ask finds out whether another coordinator answers and takes part in the decisions of the group:
// whether it applies within pingTimeout what this one has applied now.
func (c *Coordinator) ask(ctx context.Context, node *pb.Coordinator) {
	conn, err := c.conns.get(node.Address)
	if err != nil {
		return
	}
	target := c.raft.AppliedIndex()
	for {
		state, err := pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{})
		switch {
		case status.Code(err) == codes.Unimplemented:
			node.Alive, node.Trouble = true, "it runs an older release"
			return
		case err == nil && state.Edition != buildinfo.Edition:
			node.Trouble = fmt.Sprintf("it has edition %d, the leader has %d", state.Edition, buildinfo.Edition)
		case err == nil && state.Failure != "":
			node.Trouble = "it cannot write its log: " + state.Failure
		case err == nil && len(state.Members) > 0 && !slices.Contains(state.Members, c.conf.ID):
			node.Trouble = "it belongs to another group: stop it, and add it again with a new --data-dir"
		case err == nil && state.Applied < target:
			node.Trouble = fmt.Sprintf("it lacks %d log entries; its own log says why", target-state.Applied)
		case err == nil:
			node.Trouble = ""
		}
		if err == nil {
			node.Alive, node.Version, node.CertificateEnds = true, state.Version, state.CertificateEnds
		}
		if err != nil || node.Trouble == "" || ctxtime.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}

// workers lists the workers that have a session or had one recently.
func (l *leader) workers() []*pb.Worker {
	now := time.Now()
	type work struct {
		job   string
		lanes []int32
	}
	busy := map[string]work{}
	state := l.c.fsm.clone()
	for _, j := range state.Jobs() {
		for _, m := range toMembers(j.Members) {
			if j.Phase.Holds() {
				busy[m.WorkerId] = work{j.ID, m.Lanes}
			}
		}
		for _, i := range j.Invited {
			busy[i.Worker] = work{job: j.ID}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []*pb.Worker
	for id, s := range l.sessions {
		if s.connected && !s.usableLocked() {
			continue // for a moment, while its address is checked
		}
		w := &pb.Worker{
			Id: id, Address: s.hello.Address, Alive: s.alive(now, l.c.conf), JobId: busy[id].job, Lanes: busy[id].lanes, Faulty: state.Quarantined(id, s.hello.Incarnation),
			Isa: s.hello.Isa, Threads: s.hello.Threads, Version: s.hello.Version, LastSeen: toTime(s.seen), MemoryLimitBytes: s.hello.MemoryBytes, CertificateEnds: s.certificateEnds,
			Unreachable: s.reach.verdict.GetProblem(),
		}
		if w.Alive {
			w.Load = s.load
		}
		out = append(out, w)
	}
	slices.SortFunc(out, func(a, b *pb.Worker) int { return cmp.Compare(a.Id, b.Id) })
	return out
}

// sampleWorkers returns up to n of the workers that are alive, others each time.
func (l *leader) sampleWorkers(n int) (all []cluster.Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, s := range l.sessions {
		if len(all) < n && s.alive(time.Now(), l.c.conf) {
			all = append(all, cluster.Member{Worker: id, Address: s.hello.Address})
		}
	}
	return all
}

// awaitAny waits until one of the workers is alive, while they may still look for this new leader.
func (l *leader) awaitAny(ctx context.Context, workers []cluster.Member) error {
	alive := func(m cluster.Member) bool { return l.addressOf(m.Worker) != "" }
	for time.Since(l.since) < l.c.conf.WorkerTTL && !slices.ContainsFunc(workers, alive) {
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}

// addressOf returns the address of a worker, or "" if it is not alive.
func (l *leader) addressOf(worker string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.sessions[worker]; s != nil && s.alive(time.Now(), l.c.conf) {
		return s.hello.Address
	}
	return ""
}
