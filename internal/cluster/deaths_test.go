package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// dieFor kills w2 whenever the job has it, in a number of rounds of ten seconds.
func (s *script) dieFor(rounds int, death string) (j *Job, deaths int) {
	j = s.play("plan")
	for range rounds {
		if j.Invitation("w2") != nil && s.manual["w2"] || j.Member("w2") != nil {
			deaths++
			s.play(strings.ReplaceAll(death, "N", fmt.Sprint(deaths)))
		}
		j = s.play("wait 0s")
	}
	return j, deaths
}

func scriptAt(t *testing.T, logVersion uint32) *script {
	s := newScript(t)
	must(t, s.state, &Upgrade{LogVersion: logVersion})
	return s
}

func TestWorkerKeepsDying(t *testing.T) {
	for name, c := range map[string]struct{ start, death string }{
		"as a guest":           {"slow w2; up w2", "up w2@N"},
		"as a member":          {"up w2", "up w2@N"},
		"restarts slowly":      {"up w2", "down w2; plan; up w2@N"},
		"the ring notices":     {"up w2", "away w2; broken a-1 w1 w2; plan; up w2@N"},
		"after its first step": {"up w2", "wait 0s; up w2@N"},
	} {
		t.Run(name, func(t *testing.T) {
			s := scriptAt(t, deathsVersion)
			s.play("submit a; up w1; plan; wait 0s; " + c.start)
			j, deaths := s.dieFor(60, c.death) // backoffs of 0, 30, 60, 120, 240 and 480 s
			if deaths != 6 || j.Phase != Running || !strings.Contains(j.CrashWarning(), "keep dying (w2)") {
				t.Fatalf("%d deaths, warning %q:\n%s", deaths, j.CrashWarning(), &s.out)
			}

			if j = s.play("wait 8m; plan; ready w2"); j.Member("w2") == nil {
				t.Fatalf("after the backoff: %s", j.Reason)
			}
			if j = s.play("wait 1m; progress a-1 2/0"); j.CrashWarning() != "" {
				t.Errorf("after it has survived: %s", j.CrashWarning())
			}
			if j = s.play("up w2@last; plan; wait 0s; ready w2"); j.Member("w2") == nil {
				t.Errorf("its earlier deaths still count: %s", j.Reason)
			}
		})
	}
}

func TestJobTakesADyingWorkerThatItNeeds(t *testing.T) {
	s := scriptAt(t, deathsVersion)
	s.play("submit a; up w1; up w2")
	s.dieFor(20, "up w2@N")
	if j := s.play("down w1"); j.Phase != Running || j.Member("w2") == nil {
		t.Errorf("%s: %s", j.Phase, j.Reason)
	}
}

func TestHarmlessRestartsHaveNoBackoff(t *testing.T) {
	for name, round := range map[string]string{"preempted": "wait 2m; progress a-1 N/0; up w2@N", "stops with notice": "stopped w2; up w2@N"} {
		s := scriptAt(t, deathsVersion)
		s.play("submit a; up w1; up w2")
		for n := 1; n < 8; n++ {
			j := s.play(strings.ReplaceAll(round, "N", fmt.Sprint(n)) + "; plan; wait 0s")
			if j.Member("w2") == nil || j.CrashWarning() != "" {
				t.Fatalf("%s %d times: %s, warning %q", name, n, j.Reason, j.CrashWarning())
			}
		}
	}
}

// Coordinators of release 0.9 apply the same log.
func TestDeathsBeforeTheirLogVersion(t *testing.T) {
	s := scriptAt(t, deathsVersion-1)
	s.before = func(op Op) {
		if err := s.state.Allows(op); err != nil {
			t.Error(err)
		}
	}
	s.play("submit a; up w1; plan; slow w2; up w2")

	const event = "warning: workers died repeatedly while they prepared to join this job (w2), and are invited less often; " +
		"they may be out of memory: check their logs and `dmesg`"
	j, deaths := s.dieFor(30, "up w2@N") // backoffs of 0, 5, 10, 20 … s
	if deaths != 7 || j.Generation != 1 || !slices.ContainsFunc(j.Events, func(e Event) bool { return e.Message == event }) {
		t.Errorf("%d deaths, generation %d, events %v", deaths, j.Generation, j.Events)
	}

	for _, lines := range []string{"wait 32m; plan; ready w2", "up w2@member"} {
		if j = s.play(lines); j.GuestDeaths != nil {
			t.Errorf("after %q: %v", lines, j.GuestDeaths)
		}
	}
}

func TestSurvival(t *testing.T) {
	for name, c := range map[string]struct {
		startup, step, member time.Duration
		want                  bool
	}{
		"a minute of training":   {time.Second, time.Second, 61 * time.Second, true},
		"a slow copy of a state": {2 * time.Minute, time.Second, 130 * time.Second, false},
		"two long steps":         {0, 10 * time.Minute, 20 * time.Minute, false},
		"three long steps":       {0, 10 * time.Minute, 30 * time.Minute, true},
	} {
		joined := time.Unix(5000, 0)
		j := &Job{Phase: Running, Members: []Member{{Worker: "w1"}}, GuestDeaths: map[string]Suspension{"w1": {Times: 2, Until: joined}},
			Timing: Timing{Startup: c.startup, At: joined.Add(c.member), Steps: [2]time.Duration{c.step}}}
		if got := j.survived("w1"); got != c.want {
			t.Errorf("%s: survived: %v", name, got)
		}
	}
}
