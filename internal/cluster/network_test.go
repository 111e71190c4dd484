package cluster

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// measure executes the line "network" of a scenario.
func (s *script) measure(f []string) {
	s.t.Helper()
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			s.t.Fatal(err)
		}
		return n
	}
	j, err := s.state.Job(f[0])
	if err != nil {
		s.t.Fatal(err)
	}
	probes := map[string]time.Duration{}
	for _, link := range f[3:] {
		if link == "tuning" {
			continue
		}
		ends, ms, _ := strings.Cut(link, "=")
		a, b, _ := strings.Cut(ends, "-")
		probes[a+b] = time.Duration(number(ms) * float64(time.Millisecond))
		probes[b+a] = probes[a+b]
	}
	for _, m := range j.Members {
		w := s.workers[m.Worker]
		w.Network = Network{Job: j.ID, Generation: j.Generation, Time: 15 * time.Second, Tuning: slices.Contains(f, "tuning"), Probes: map[string]time.Duration{}}
		w.Network.Steps = int(15 * number(f[1]))
		w.Network.Waiting = time.Duration(15 * number(f[2]) * float64(time.Second))
		for _, other := range j.Members {
			if other.Worker != m.Worker {
				w.Network.Probes[other.Worker] = max(time.Millisecond, probes[m.Worker+other.Worker])
			}
		}
		s.workers[m.Worker] = w
	}
}
