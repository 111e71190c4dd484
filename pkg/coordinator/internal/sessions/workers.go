package sessions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// List describes the workers for users, sorted by id. It includes the workers that are connected, that disconnected or
// were rejected recently, or that are drained.
func (t *Table) List() []*pb.Worker {
	state, now := t.State.Clone(), time.Now()
	all := map[string]*pb.Worker{}
	for _, id := range state.Drained() {
		all[id] = &pb.Worker{Id: id, Drained: true}
	}
	t.mu.Lock()
	for id, s := range t.sessions {
		if s.connected && !s.usableLocked() {
			continue // Hide a worker for the brief time until its reachability check has finished.
		}
		w := &pb.Worker{
			Id: id, Address: s.hello.Address, Alive: s.alive(now, &t.Config), Faulty: state.Quarantined(id, s.hello.Incarnation), Drained: all[id] != nil,
			Isa: s.hello.Isa, Threads: s.hello.Threads, Version: s.hello.Version, LastSeen: convert.ToTime(s.seen), MemoryLimitBytes: s.hello.MemoryBytes, CertificateEnds: s.certificateEnds,
			Unreachable: s.reach.verdict.GetProblem(), Labels: labels.List(s.hello.Labels), Machine: s.hello.Machine, Cpus: s.hello.Cpus,
		}
		all[id] = w
		if w.Alive {
			w.Load = s.load
		} else {
			w.Revoked = !state.RevokedAt(id).IsZero()
			w.Stopped = s.leaving
		}
	}
	for _, r := range t.refused.recent(now) {
		if w := all[r.id]; !w.GetAlive() {
			all[r.id] = r.worker(w.GetDrained())
		}
	}
	t.mu.Unlock()
	for _, j := range state.Recent() {
		addWork(all, j)
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *pb.Worker) int { return cmp.Compare(a.Id, b.Id) })
}

// addWork updates the listed workers that the job j uses: it fills in the job's id and each worker's lanes (slices of
// the batch). A drained worker that the job still needs is marked as draining.
func addWork(all map[string]*pb.Worker, j *cluster.Job) {
	needs := func(id, job string, lanes []int32) {
		if w := all[id]; w != nil {
			w.Draining = w.Drained && w.Alive
			if job != "" {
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

// Sample returns up to n live workers that have the required labels, are not drained, and have the feature level
// minLevel. The choice varies from call to call.
func (t *Table) Sample(n int, required string, minLevel uint32) (all []cluster.Member) {
	state := t.State.Clone()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.sessions {
		if len(all) < n && s.alive(time.Now(), &t.Config) && s.level() >= minLevel && state.Serves(id, s.hello.Labels, required) {
			all = append(all, cluster.Member{Worker: id, Address: s.hello.Address})
		}
	}
	return all
}

// Serving filters a list of workers. It returns a copy that omits any worker known to lack one of the required labels.
func (t *Table) Serving(workers []cluster.Member, required string) []cluster.Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(workers), func(m cluster.Member) bool {
		s := t.sessions[m.Worker]
		return s != nil && !labels.Contains(s.hello.Labels, required)
	})
}

// awaitAny waits until at least one of the given workers is alive. It waits only during the first WorkerTTL of the
// leadership, while workers may still be reconnecting.
func (t *Table) awaitAny(ctx context.Context, workers []cluster.Member) error {
	alive := func(m cluster.Member) bool { return t.AddressOf(m.Worker) != "" }
	for time.Since(t.since) < t.WorkerTTL && !slices.ContainsFunc(workers, alive) {
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}

// AddressOf returns the address of a worker, or "" if it is not alive.
func (t *Table) AddressOf(worker string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[worker]; s != nil && s.alive(time.Now(), &t.Config) {
		return s.hello.Address
	}
	return ""
}

// LogOf returns the end of a worker's log. The second result is false if the worker has had no session recently.
func (t *Table) LogOf(worker string) (text string, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[worker]; s != nil {
		return s.log.String(), true
	}
	return "", false
}

// Free returns the idle workers that may receive a job's data. Such a worker is alive, is neither quarantined nor
// drained, and has the required labels.
func (t *Table) Free(required string) (free []*pb.Hello) {
	busy, state := map[string]bool{}, t.State.Clone()
	for _, j := range state.Recent() {
		for _, m := range j.Members {
			busy[m.Worker] = busy[m.Worker] || j.Phase.Holds()
		}
		for _, i := range j.Invited {
			busy[i.Worker] = true
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.sessions {
		if s.alive(time.Now(), &t.Config) && !busy[id] && !state.Quarantined(id, s.hello.Incarnation) && state.Serves(id, s.hello.Labels, required) {
			free = append(free, s.hello)
		}
	}
	return free
}

// Keepers returns the ids of the workers that may keep the shards which they decode, and serve them to other workers.
// Those are the workers that accept incoming connections.
func (t *Table) Keepers() map[string]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	keepers := map[string]bool{}
	for id, s := range t.sessions {
		if s.alive(time.Now(), &t.Config) && s.reach.origin() == "" {
			keepers[id] = true
		}
	}
	return keepers
}

// Fits returns an error if the job needs more memory than any eligible worker has. It returns nil if there are no
// eligible workers, or if the memory of one is unknown. The scheduler then lets the job wait for workers that are large
// enough.
func (t *Table) Fits(op *cluster.Submit) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var largest *pb.Hello
	for _, s := range t.sessions {
		if !s.alive(time.Now(), &t.Config) || s.level() < op.MinLevel || !labels.Contains(s.hello.Labels, op.Labels) {
			continue
		}
		threads := float64(float64(max(s.hello.Threads-1, 0)) * op.Cost.Memory.PerThread)
		if s.hello.MemoryBytes == 0 || op.Memory+threads <= float64(s.hello.MemoryBytes) {
			return nil
		}
		if s.hello.MemoryBytes > largest.GetMemoryBytes() {
			largest = s.hello
		}
	}
	if largest == nil {
		return nil
	}
	need, advice := op.Memory, op.MemoryAdvice+", or larger workers"
	if need <= float64(largest.MemoryBytes) {
		need, advice = need+float64(float64(largest.Threads-1)*op.Cost.Memory.PerThread), "start the workers with fewer --threads"
	}
	return fmt.Errorf("the job needs about %.1f GB of memory on each worker, but the largest has %.1f GB: %s", need/1e9, float64(largest.MemoryBytes)/1e9, advice)
}

// CountAlive returns the number of workers that are alive.
func (t *Table) CountAlive() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, s := range t.sessions {
		if s.alive(now, &t.Config) {
			n++
		}
	}
	return n
}

// Connected returns the ids of the workers whose stream is open.
func (t *Table) Connected() (ids []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.sessions {
		if s.connected {
			ids = append(ids, id)
		}
	}
	return ids
}

// Known returns the ids of the workers that have a session, or had one recently.
func (t *Table) Known() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.sessions))
}

// LastArrival returns when the newest session was opened.
func (t *Table) LastArrival() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.arrivals.last[0]
}

// Holders returns the workers that may have a job's checkpoints or model. The address is empty for a worker that is not
// alive.
func (t *Table) Holders(ctx context.Context, j *cluster.Job) ([]cluster.Member, error) {
	err := t.awaitAny(ctx, j.Members)
	all := slices.Clone(j.Members)
	t.mu.Lock()
	for id, s := range t.sessions {
		if _, ok := s.saved[j.Key]; ok && j.Member(id) == nil {
			all = append(all, cluster.Member{Worker: id})
		}
	}
	t.mu.Unlock()
	for i, m := range all {
		all[i].Address = t.AddressOf(m.Worker)
	}
	return all, err
}
