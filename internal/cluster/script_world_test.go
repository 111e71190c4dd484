package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// What the workers of a scenario do by themselves.

// up executes the line "up".
func (s *script) up(f []string) {
	id, incarnation, _ := strings.Cut(f[1], "@")
	w := Worker{ID: id, Address: id + ":1", Incarnation: incarnation + "i", Connected: true, Held: map[string]Cursor{}, Joined: map[string]uint64{}}
	w.Memory, w.Threads, w.Speed = int64(option(f, "memory", 0))*1e6, option(f, "threads", 0), float64(option(f, "speed", 0))*1e9
	w.AvailableMemory, w.Throttled = int64(option(f, "available", 0))*1e6, float64(option(f, "throttled", 0))/100
	w.Labels = word(f, "labels")
	w.Level = uint32(option(f, "level", 0))
	for _, h := range f[2:] {
		job, at, _ := strings.Cut(h, "=")
		if slices.Contains([]string{"memory", "available", "throttled", "threads", "speed", "labels", "level"}, job) {
			continue
		}
		if job == "at" {
			w.Address = at + ":" + id[1:]
			continue
		}
		at, joined, _ := strings.Cut(at, "@")
		w.Held[job] = parseCursor(s.t, at)
		w.Joined[job], _ = strconv.ParseUint(joined, 10, 64)
	}
	s.workers[id] = w
}

// answer lets some workers answer their invitations, or save a suspended job. Those that have none forget their answer.
func (s *script) answer(prepared func(worker string) bool) {
	for _, id := range slices.Sorted(maps.Keys(s.workers)) {
		w := s.workers[id]
		j := s.state.jobs[s.state.reserved[id]]
		if j != nil && j.Turn.Saving && isMember(j, w) && prepared(id) {
			if at, ok := w.Held[j.Key]; !ok || at.Compare(j.Reached) < 0 {
				w.Held[j.Key] = j.Reached
			}
			w.Vacated, w.VacatedGeneration = j.Key, j.Generation
			s.do([]string{"saved", j.ID, id, fmt.Sprintf("%d/%d", w.Held[j.Key].Epoch, w.Held[j.Key].Step)})
		}
		if j == nil || invitation(j, w) == nil {
			w.Ready = ""
		} else if w.Ready != j.Key && prepared(id) {
			w.Ready, w.ReadyAt = j.Key, s.now
		}
		s.workers[id] = w
	}
}

// firstSteps lets intact generations that have not yet made progress make a step.
func (s *script) firstSteps() {
	p := newPlanner(s.state, s.view())
	for _, j := range s.state.Jobs() {
		if j.Phase != Running || j.Attempts == 0 || s.manual[j.ID] || p.waitsForClient(j) || p.fault(j) != "" {
			continue
		}
		if _, err := s.apply(&Progress{Job: j.ID, Generation: j.Generation, Cursor: Cursor{j.Reached.Epoch, j.Reached.Step + 1}}); err != nil {
			s.t.Fatal(err)
		}
	}
}

// awaitClients lets time pass for the jobs that wait for their clients, and reports it as the leader does.
func (s *script) awaitClients(d time.Duration) {
	for id, w := range s.clients {
		w.For += d
		if w.Silent > 0 {
			w.Silent += d
		}
		s.clients[id] = w

		if j := s.state.jobs[id]; j.Phase == Running {
			op := &Progress{Job: id, Generation: j.Generation, Cursor: j.Reached, Waited: d}
			if _, err := s.state.Apply(Command{At: s.now.Add(d), Op: op}); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// scriptCost returns the cost that the line "submit" gives. Each thread but the first needs 10 MB.
func scriptCost(f []string) (c cost.Job) {
	if !slices.ContainsFunc([]string{"work", "lane"}, func(key string) bool { return word(f, key) != "" }) {
		return c
	}
	work, lane := float64(option(f, "work", 0))*1e9, float64(option(f, "lane", 0))*1e6
	c = cost.Job{Lanes: option(f, "lanes", 8), Steps: option(f, "steps", 300), Forward: work / 3, Backward: work * 2 / 3, Bytes: float64(option(f, "bytes", 0)) * 1e6}
	c.Bytes += float64(option(f, "kb", 0)) * 1e3
	c.StateBytes = 3 * c.Bytes
	if n := option(f, "planned", 0); n > 0 {
		c.Plan = cost.Plan{Machines: n, BitsPerSecond: 1e9}
	}
	if lane > 0 {
		c.Memory = cost.NewMemory(c.Lanes, func(lanes int) float64 { return float64(lanes) * lane }, 10e6)
	}
	return c
}
