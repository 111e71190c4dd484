package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// A coordinator lags if it is still behind after lagTimeout, and after lagCalls calls: a distant one needs as many round trips.
	lagTimeout = 500 * time.Millisecond
	lagCalls   = 3

	logTrouble = "it cannot write its log: "
)

// Nodes lists the coordinators and workers.
func (s *jobs) Nodes(ctx context.Context, _ *pb.NodesRequest) (*pb.NodesResponse, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	if err := s.c.stalled(); err != nil { // it no longer knows which workers are alive
		return nil, status.Error(codes.Unavailable, cannotWrite(s.c.conf.ID, err))
	}
	return &pb.NodesResponse{ClusterId: s.c.identity.ClusterID(), Coordinators: s.c.coordinators(ctx), Workers: l.workers(), JobsWithoutModel: s.c.jobsWithoutModel(),
		LogUpgradePending: s.c.upgradePending()}, nil
}

func (c *Coordinator) jobsWithoutModel() (ids []string) {
	for _, j := range c.fsm.Jobs() {
		if j.LacksModel() {
			ids = append(ids, j.ID)
		}
	}
	return ids
}

// coordinators lists the nodes of the group. It checks concurrently which are alive.
func (c *Coordinator) coordinators(ctx context.Context) []*pb.Coordinator {
	var out []*pb.Coordinator
	var wg sync.WaitGroup
	for id, a := range c.raft.Members() {
		node := &pb.Coordinator{Id: id, Address: a, Leader: id == c.conf.ID, Alive: id == c.conf.ID}
		out = append(out, node)
		if node.Alive {
			c.describeSelf(node)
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

func (c *Coordinator) describeSelf(node *pb.Coordinator) {
	node.Version, node.CertificateEnds = buildinfo.Version(), convert.ToTime(c.conf.Security.Ends())
	if err := c.raft.WriteError(); err != nil && c.raft.Alone() {
		node.Trouble = logTrouble + err.Error()
	}
	if c.raft.Disk().Err() == nil {
		node.Disk, node.StoreAvailableBytes, node.Backlog = c.conf.disk(), int64(c.files.Room()), c.files.Backlog()
	}
}

// ask finds out whether another coordinator answers and takes part in the decisions of the group:
// whether it soon applies what this one has applied now.
func (c *Coordinator) ask(ctx context.Context, node *pb.Coordinator) {
	conn, err := c.conns.get(node.Address)
	if err != nil {
		return
	}

	target, began := c.raft.AppliedIndex(), time.Now()
	for calls := 0; calls < lagCalls || time.Since(began) < lagTimeout; calls++ {
		ping, cancel := context.WithTimeout(ctx, raftnode.CallTimeout)
		state, err := pb.NewGroupClient(conn).State(ping, &pb.StateRequest{})
		cancel()

		switch {
		case status.Code(err) == codes.Unimplemented:
			node.Alive, node.Trouble = true, "it runs an older release"
			return
		case err == nil && state.Id != node.Id: // another one has its address now
			return
		case err == nil && c.incompatible(state) != "":
			node.Trouble = c.incompatible(state)
		case err == nil && state.Stalled:
			node.Trouble = state.Failure
		case err == nil && state.Failure != "":
			node.Trouble = logTrouble + state.Failure
		case err == nil && len(state.Members) > 0 && !slices.Contains(state.Members, c.conf.ID), c.identity.Foreign(state.GetClusterId()):
			node.Trouble = "it belongs to another group: if it was recovered with --forget-others, stop the other coordinators; otherwise stop it, and add it again with a new --data-dir"
		case err == nil && state.Applied < target:
			node.Trouble = fmt.Sprintf("it lacks %d log entries; its own log says why", target-state.Applied)
		case err == nil:
			node.Trouble = ""
		}
		if err == nil {
			node.Alive, node.Version, node.CertificateEnds = true, state.Version, state.CertificateEnds
			node.Disk, node.StoreAvailableBytes, node.Backlog = state.Disk, state.StoreAvailableBytes, state.Backlog
		}
		if err != nil || node.Trouble == "" || ctxtime.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}

// workers lists the workers that have a session, had one recently, or are drained.
func (l *leader) workers() []*pb.Worker {
	state, now := l.c.fsm.Clone(), time.Now()
	all := map[string]*pb.Worker{}
	for _, id := range state.Drained() {
		all[id] = &pb.Worker{Id: id, Drained: true}
	}
	l.mu.Lock()
	for id, s := range l.sessions {
		if s.connected && !s.usableLocked() {
			continue // for a moment, while its address is checked
		}
		w := &pb.Worker{
			Id: id, Address: s.hello.Address, Alive: s.alive(now, l.c.conf), Faulty: state.Quarantined(id, s.hello.Incarnation), Drained: all[id] != nil,
			Isa: s.hello.Isa, Threads: s.hello.Threads, Version: s.hello.Version, LastSeen: convert.ToTime(s.seen), MemoryLimitBytes: s.hello.MemoryBytes, CertificateEnds: s.certificateEnds,
			Unreachable: s.reach.verdict.GetProblem(), Labels: labels.List(s.hello.Labels),
		}
		if all[id] = w; w.Alive {
			w.Load = s.load
		} else {
			w.Revoked = !state.RevokedAt(id).IsZero()
			w.Stopped = s.leaving
		}
	}
	for _, r := range l.refused.recent(now) {
		if w := all[r.id]; !w.GetAlive() {
			all[r.id] = r.worker(w.GetDrained())
		}
	}
	l.mu.Unlock()
	for _, j := range state.Recent() {
		addWork(all, j)
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *pb.Worker) int { return cmp.Compare(a.Id, b.Id) })
}

// addWork records what a job needs of the listed workers.
func addWork(all map[string]*pb.Worker, j *cluster.Job) {
	needs := func(id, job string, lanes []int32) {
		if w := all[id]; w != nil {
			if w.Draining = w.Drained && w.Alive; job != "" {
				w.JobId, w.Lanes = job, lanes
			}
		}
	}
	if k := j.Handover(); k != nil {
		for _, id := range k.Workers {
			needs(id, "", nil)
		}
	}
	if j.Phase.Holds() {
		for _, m := range convert.ToMembers(j.Members) {
			needs(m.WorkerId, j.ID, m.Lanes)
		}
	}
	for _, i := range j.Invited {
		needs(i.Worker, j.ID, nil)
	}
}

// sampleWorkers returns up to n of the workers that are alive, compute an edition and may get data that require some labels, others each time.
func (l *leader) sampleWorkers(n int, required string, minEdition uint32) (all []cluster.Member) {
	state := l.c.fsm.Clone()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, s := range l.sessions {
		if len(all) < n && s.alive(time.Now(), l.c.conf) && s.edition() >= minEdition && state.Serves(id, s.hello.Labels, required) {
			all = append(all, cluster.Member{Worker: id, Address: s.hello.Address})
		}
	}
	return all
}

// serving returns the workers without those that are known to lack some labels.
func (l *leader) serving(workers []cluster.Member, required string) []cluster.Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(workers), func(m cluster.Member) bool {
		s := l.sessions[m.Worker]
		return s != nil && !labels.Contains(s.hello.Labels, required)
	})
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
