package coordinator

import (
	"cmp"
	"maps"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	// A reported throughput or network counts for throughputTTL or for throughputSteps, whichever is longer.
	// That is also how long a worker stays out of a job that it left because it was slow.
	throughputTTL   = 5 * time.Minute
	throughputSteps = 50
)

// view describes the live workers to cluster.Plan.
func (l *leader) view(now time.Time) cluster.View {
	jobs := l.c.fsm.Recent()
	slow := map[string]time.Duration{} // job -> how long its measurements count, if longer than throughputTTL
	for _, j := range jobs {
		if ttl := throughputSteps * j.Timing.Step(); ttl > throughputTTL {
			slow[j.ID] = ttl
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := cluster.View{Now: l.c.conf.Faults.Now(), Edition: edition.First, KeepFor: l.c.conf.KeepFor, TimeSlice: l.c.conf.TimeSlice, Stopped: map[string]string{}, Workers: make([]cluster.Worker, 0, len(l.sessions))}
	for id, s := range l.sessions {
		if s.stopped != "" {
			v.Stopped[id] = s.stopped
		}
		if s.leaving && s.connected {
			v.Draining = append(v.Draining, id)
		}
		if !s.alive(now, l.c.conf) {
			continue
		}
		w := s.workerLocked()
		if now.Sub(s.throughputAt) < max(throughputTTL, slow[s.throughput.Job]) {
			w.Pace = s.throughput
		}
		if now.Sub(s.networkAt) < max(throughputTTL, slow[s.network.Job]) {
			w.Network = s.network
		}
		v.Workers = append(v.Workers, w)
	}
	for _, r := range l.refused.recent(now) {
		if s := l.sessions[r.id]; s == nil || !s.alive(now, l.c.conf) {
			v.Incompatible = append(v.Incompatible, r.id)
		}
	}
	v.Clients = l.clients.Waits(jobs, now)
	v.Settled = l.settledLocked(now, jobs) && l.c.restoring.Load() == 0
	return v
}

// workerLocked describes the worker, without its measurements of a job.
func (s *session) workerLocked() cluster.Worker {
	w := cluster.Worker{
		ID: s.hello.WorkerId, Address: s.hello.Address, Origin: s.reach.origin(), Incarnation: s.hello.Incarnation,
		Connected: s.usableLocked(), Held: maps.Clone(s.held), Joined: maps.Clone(s.joined), Ready: s.ready, ReadyAt: s.readyAt,
		Memory: s.hello.MemoryBytes, Threads: int(s.hello.Threads), Speed: s.hello.Speed, Labels: s.hello.Labels,
		Int8Speedup: s.hello.Int8Speedup, Int8MixedSpeedup: s.hello.Int8MixedSpeedup, MixedSpeedup: s.hello.MixedSpeedup,
		Vacated: s.vacated.key, VacatedGeneration: s.vacated.number,
		Release: s.release, Edition: s.edition(),
		AvailableMemory: cmp.Or(s.load.GetAvailableMemoryBytes(), s.hello.AvailableMemoryBytes),
	}
	if t := s.hello.Throttled; t > 0 && t < 1 {
		w.Throttled = t
	}
	return w
}

// edition returns the newest edition that the worker computes.
func (s *session) edition() uint32 { return max(s.hello.NewestEdition, edition.First) }

// usableLocked reports whether the worker is connected, its address was checked, and it has said which jobs it has finished.
func (s *session) usableLocked() bool { return s.connected && s.reach.verdict != nil && !s.recalling }
