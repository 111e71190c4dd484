package cluster

import (
	"fmt"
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
		{"a step kills one member", "up w1; up w2", "holds w2 a-1 0/7; progress a-1 0/7; up w1@N", 3, 9},
		{"the ring notices first", "up w1; up w2", "away w1; broken a-1 w2 w1; plan; up w1@N", 3, 9},
		{"a step kills all in turn", "up w1; up w2", "holds w2 a-1 0/7; up w1@N; plan; up w2@N", 2, 8},
		{"has overcome a streak", "up w1; plan; up w1@a; plan; up w1@b; plan; stored a-1 0/1", "up w1@N", 3, 12},
		{"preempted between checkpoints", "up w1", "stored a-1 0/N; up w1@N", 0, 0},
		{"a member keeps the state", "up w1; up w2", "holds w2 a-1 0/N; up w1@N", 0, 0},
		{"catches up", "up w1; up w2; plan; holds w2 a-1 2/0; up w1@a; plan; up w2@a", "holds w2 a-1 0/N; up w1@N", 0, 0},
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
	if !strings.HasPrefix(j.Error, "workers died 8 times in this job without lasting progress (w1), last after epoch 0 step 5. Most likely they ran out of memory") {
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
