package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// Each case repeats some lines of a script 40 times, or until the job fails. N stands for the number of the round.
func TestCrashes(t *testing.T) {
	for _, c := range []struct {
		name, start, round string
		warns, fails       int // the first round with a warning, and with a failure; 0 means none
	}{
		{"dies at its start", "up w1", "up w1@N", 3, 8},
		{"restarts slowly", "up w1", "down w1; plan; up w1@N", 3, 8},
		{"workers stay dead", "up w0", "down wM; up wN", 3, 8},
		{"never reaches a checkpoint", "up w1", "progress a-1 0/N; up w1@N", 3, 8},
		{"a step kills one member", "up w1; up w2", "holds w2 a-1 0/7; progress a-1 0/7; up w1@N", 3, 8},
		{"the ring notices first", "up w1; up w2", "away w1; broken a-1 w2 w1; plan; up w1@N", 3, 8},
		{"a step kills all in turn", "up w1; up w2", "holds w2 a-1 0/7; up w1@N; plan; up w2@N", 2, 8},
		{"has overcome a streak", "up w1; plan; up w1@a; plan; up w1@b; plan; stored a-1 0/1", "up w1@N", 3, 12},
		{"preempted between checkpoints", "up w1", "stored a-1 0/N; up w1@N", 0, 0},
		{"a member keeps the state", "up w1; up w2", "holds w2 a-1 0/N; up w1@N", 0, 0},
		{"catches up", "up w1; up w2; plan; holds w2 a-1 2/0; up w1@a; plan; up w2@a", "holds w2 a-1 0/N; up w1@N", 0, 0},
		{"loses each checkpoint with its disk", "up w1", "saved a-1 w1 0/N; up w1@N; plan; plan", 3, 8},
		{"loses checkpoints at varying steps", "up w1", "saved a-1 w1 0/6; up w1@aN; plan; plan; saved a-1 w1 0/5; up w1@N; plan", 2, 4},
		{"keeps each checkpoint on its disk", "up w1", "saved a-1 w1 0/N; down w1; plan; up w1@N a-1=0/N", 0, 0},
		{"dies late at one step", "up w1", "progress a-1 0/1; clock 5m; progress a-1 0/50; up w1@N", 3, 8},
		{"dies early at varying steps", "up w1", "progress a-1 0/1; clock 1s; progress a-1 0/N0; up w1@N", 3, 8},
		{"dies late, then at its start", "up w1; plan; progress a-1 0/1; clock 5m; progress a-1 0/50; up w1@a", "progress a-1 0/1; up w1@N", 2, 7},
		{"only cut off", "up w1", "down w1; plan; up w1", 0, 0},
		{"stops with notice", "up w1", "stopped w1; up w1@N", 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScript(t)
			s.play(fmt.Sprintf("submit a min=%d; %s", 1+min(strings.Count(c.start, "up w2"), 1), c.start))
			var warns, fails int
			for n := 1; n <= 40 && fails == 0; n++ {
				j := s.play(strings.NewReplacer("N", fmt.Sprint(n), "M", fmt.Sprint(n-1)).Replace(c.round))
				if warns == 0 && j.CrashWarning() != "" {
					warns = n
				}
				if j.Phase == Failed {
					fails = n
				}
			}
			if warns != c.warns || fails != c.fails {
				t.Errorf("warns in round %d and fails in round %d, want %d and %d:\n%s", warns, fails, c.warns, c.fails, &s.out)
			}
		})
	}
}

// play executes lines that semicolons separate, and returns the job a-1. At "plan" and at the end it plans, from a snapshot.
func (s *script) play(lines string) *Job {
	for line := range strings.SplitSeq(lines+"; plan", "; ") {
		if line != "plan" {
			s.do(strings.Fields(line))
			continue
		}
		s.now, s.state = s.now.Add(backoffMax), restored(s.t, s.state)
		s.plan()
	}
	return s.state.jobs["a-1"]
}

func TestResumeAfterCrashes(t *testing.T) {
	s := newScript(t)
	j := s.play("submit a; up w1; plan; stored a-1 0/5; progress a-1 0/5")
	for n := range minCrashLimit {
		j = s.play(fmt.Sprint("up w1@", n))
	}
	if !strings.HasPrefix(j.Error, "workers died 8 times in this job without lasting progress (w1), last after epoch 1 step 5. Most likely they ran out of memory") {
		t.Errorf("error %q", j.Error)
	}
	j = s.play("resume a-1; plan; up w1@a; plan; up w1@b; plan; up w1@c")
	if j.Phase != Running || !j.Restore || !strings.Contains(j.CrashWarning(), "3 times") {
		t.Errorf("%s with the warning %q", j.Reason, j.CrashWarning())
	}
	if j = s.play("progress a-1 0/6"); j.CrashWarning() != "" {
		t.Errorf("after progress: %s", j.CrashWarning())
	}
}

func TestWaveOfPreemptionsWithinAStep(t *testing.T) {
	const ring = 20
	s := newScript(t)
	for i := range ring {
		s.up([]string{"up", fmt.Sprint("w", i)})
	}
	s.play(fmt.Sprintf("submit a lanes=%d max=%[1]d", ring))
	for i := range ring {
		if j := s.play(fmt.Sprint("down w", i)); j.Phase == Failed {
			t.Fatal(j.Error)
		}
	}
}

// Steps take 10 s and workers live for 5 minutes on average, but never until the checkpoint after 10 minutes.
func TestScatteredCrashes(t *testing.T) {
	s, random := newScript(t), rand.New(rand.NewPCG(1, 2))
	j, deaths := s.play("submit a; up w1"), 0
	for ; j.Phase != Failed && deaths <= scatteredCrashLimit; deaths++ {
		steps := int(30*random.ExpFloat64()) % 60
		j = s.play(fmt.Sprintf("progress a-1 0/1; clock %ds; progress a-1 0/%d; up w1@%d", 10*steps, 1+steps, deaths))
	}
	if deaths != scatteredCrashLimit {
		t.Errorf("%s after %d deaths", j.Phase, deaths)
	}
}

func TestStepKillsWholeRing(t *testing.T) {
	const ring = 20
	for _, noticed := range []int{ring, ring / 2} { // deaths that the leader sees at once
		s := newScript(t)
		restart := func(from, to, run int) *Job {
			for i := from; i < to; i++ {
				s.up([]string{"up", fmt.Sprintf("w%d@%d", i, run)})
			}
			return s.play("plan")
		}
		s.play(fmt.Sprintf("submit a lanes=%d min=%[1]d max=%[1]d", ring))
		restart(0, ring, 0)
		for run := 1; run <= minCrashLimit; run++ {
			restart(0, noticed, run)
			if j := restart(noticed, ring, run); (j.Phase == Failed) != (run == minCrashLimit) {
				t.Errorf("%d at once: %s after run %d", noticed, j.Phase, run)
			}
		}
	}
}
