package forkjoin

import (
	"slices"
	"testing"
)

func TestSimulationWithoutLatencies(t *testing.T) {
	for name, c := range map[string]struct {
		threads int
		parts   []float64
		want    float64
	}{
		"a part for each thread":    {64, slices.Repeat([]float64{1}, 64), 1},
		"one part more":             {64, slices.Repeat([]float64{1}, 65), 2},
		"too few parts":             {64, []float64{1, 3}, 3},
		"the first free thread":     {2, []float64{4, 1, 1, 1, 2}, 5},
		"a part of another group":   {9, append(slices.Repeat([]float64{5}, 8), 1, 1, 1), 5},
		"two rounds, the last less": {16, slices.Concat(slices.Repeat([]float64{2}, 16), slices.Repeat([]float64{1}, 16)), 3},
	} {
		if got := NewSimulation(c.threads, Latencies{}).Run(0, c.parts); got != c.want {
			t.Errorf("%s: %g s, want %g", name, got, c.want)
		}
	}
}

func TestSimulatedThreadsSleepOnlyAfterALongPause(t *testing.T) {
	const part = 100e-6
	l, parts := Latencies{Line: 100e-9, Wake: 20e-6, Futex: 3e-6}, slices.Repeat([]float64{part}, 64)
	s := NewSimulation(64, l)
	for _, pause := range []float64{0, 5e-3} {
		begin := s.Run(s.began+1e-3, parts) + pause
		if extra := s.Run(begin, parts) - begin - part; extra < 20*l.Line || extra > 50*l.Line {
			t.Errorf("after %g s, starting and joining take %g s", pause, extra)
		}
	}
	// Threads wake one by one, so the first take several parts: n threads have done n²/2 * Wake by then.
	if took := s.Run(1, parts) - 1; took < 4*part || took > 7*part {
		t.Errorf("sleeping threads take %g s", took)
	}
}
