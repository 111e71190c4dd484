package sessions

import (
	"cmp"
	"maps"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	// A reported throughput or network counts for ThroughputTTL or for throughputSteps, whichever is longer.
	// That is also how long a worker stays out of a job that it left because it was slow.
	ThroughputTTL   = 5 * time.Minute
	throughputSteps = 50
)

// View describes the live workers to cluster.Plan. jobs are those that are not archived.
// The caller must add the settings and the clients.
func (t *Table) View(jobs []*cluster.Job, now time.Time) cluster.View {
	slow := map[string]time.Duration{} // job -> how long its measurements count, if longer than ThroughputTTL
	for _, j := range jobs {
		if ttl := throughputSteps * j.Timing.Step(); ttl > ThroughputTTL {
			slow[j.ID] = ttl
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	v := cluster.View{Now: t.Now(), Edition: edition.First, Stopped: map[string]string{}, Workers: make([]cluster.Worker, 0, len(t.sessions))}
	for id, s := range t.sessions {
		if s.stopped != "" {
			v.Stopped[id] = s.stopped
		}
		if s.leaving && s.connected {
			v.Draining = append(v.Draining, id)
		}
		if !s.alive(now, &t.Config) {
			continue
		}
		w := s.workerLocked()
		if now.Sub(s.throughputAt) < max(ThroughputTTL, slow[s.throughput.Job]) {
			w.Pace = s.throughput
		}
		if now.Sub(s.networkAt) < max(ThroughputTTL, slow[s.network.Job]) {
			w.Network = s.network
		}
		v.Workers = append(v.Workers, w)
	}
	for _, r := range t.refused.recent(now) {
		if s := t.sessions[r.id]; s == nil || !s.alive(now, &t.Config) {
			v.Incompatible = append(v.Incompatible, r.id)
		}
	}
	v.Settled = t.settledLocked(now, jobs) && !t.Restoring()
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
