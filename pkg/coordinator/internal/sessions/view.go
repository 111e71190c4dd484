package sessions

import (
	"cmp"
	"maps"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/cluster"
)

const (
	// A worker's throughput and network measurements stay valid for ThroughputTTL or for throughputSteps training
	// steps, whichever is longer. A worker that was removed from a job for being slow is kept out of that job for the
	// same time.
	ThroughputTTL   = 5 * time.Minute
	throughputSteps = 50
)

// View describes the live workers as input for the scheduler, cluster.Plan. jobs must list all unarchived jobs. The
// caller fills in the view's remaining fields, which are the settings and Clients.
func (t *Table) View(jobs []*cluster.Job, now time.Time) cluster.View {
	// slow maps the id of a job to how long its measurements stay valid. It holds only the jobs whose steps are so slow
	// that this exceeds ThroughputTTL.
	slow := map[string]time.Duration{}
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
			if !s.leaving && (s.connected || s.timedOut) {
				v.Silent = append(v.Silent, id)
			}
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

// workerLocked describes the worker for the scheduler. It leaves the throughput and network measurements empty.
func (s *session) workerLocked() cluster.Worker {
	w := cluster.Worker{
		ID: s.hello.WorkerId, Address: s.hello.Address, Origin: s.reach.origin(), Incarnation: s.hello.Incarnation,
		Connected: s.usableLocked(), Held: maps.Clone(s.held), Joined: maps.Clone(s.joined), Ready: s.ready, ReadyAt: s.readyAt,
		Memory: s.hello.MemoryBytes, Threads: int(s.hello.Threads), Speed: s.hello.Speed, Labels: s.hello.Labels,
		Int8Speedup: s.hello.Int8Speedup, Int8MixedSpeedup: s.hello.Int8MixedSpeedup, MixedSpeedup: s.hello.MixedSpeedup,
		Vacated: s.vacated.key, VacatedGeneration: s.vacated.number,
		Release: s.release, Level: s.level(),
		AvailableMemory: cmp.Or(s.load.GetAvailableMemoryBytes(), s.hello.AvailableMemoryBytes),
	}
	w.Cores = s.cores
	w.Cores.Wait = s.load.GetCpuWait()
	if t := s.hello.Throttled; t > 0 && t < 1 {
		w.Throttled = t
	}
	return w
}

// level returns the worker's feature level; see buildinfo.FeatureLevel.
func (s *session) level() uint32 { return max(s.hello.NewestEdition, edition.First) }

// usableLocked reports whether the worker can be given a job. It must be connected, its reachability must have been
// checked, and it must have answered any request for the receipts of its finished jobs.
func (s *session) usableLocked() bool { return s.connected && s.reach.verdict != nil && !s.recalling }
