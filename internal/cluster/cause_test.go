package cluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// reworded returns a copy of a state in which all jobs have another reason, and no events.
func reworded(s *State, reason string) *State {
	s = s.Clone()
	for _, old := range s.Recent() {
		j := *old
		j.Events, j.Logged = nil, 0
		j.Reason, j.Cause.Fault = reason, "" // the fault is a part of the text
		if j.Cause.Kind == "" {
			j.Reason = "reworded" // Job.enter has set it, from a text that is not in the log
		}
		s.put(&j)
	}
	return s
}

// outcome returns what some operations make of a state, without its texts.
func outcome(t *testing.T, s *State, now time.Time, ops []Op) string {
	s = s.Clone()
	var refused []Op
	for _, op := range ops {
		if applyLogged(t, s, now, op) != nil {
			refused = append(refused, op)
		}
	}
	text, err := json.Marshal([]any{refused, reworded(s, "").Jobs()})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// checkWording checks that neither op, nor resuming all jobs, nor the next plan depends on the texts of reasons.
func (s *script) checkWording(op Op) {
	results := func(state *State) []string {
		var planned, resumes []Op
		for _, d := range Plan(state, s.view()) {
			planned = append(planned, d.Op)
		}
		for _, j := range state.Recent() {
			resumes = append(resumes, &Resume{Job: j.ID})
		}
		return []string{outcome(s.t, state, s.now, []Op{op}), outcome(s.t, state, s.now, resumes), outcome(s.t, state, s.now, planned)}
	}

	want := results(s.state)
	for _, reason := range []string{"en attente", "ready: " + ClientWait{Step: 1, Silent: 1}.Reason()} {
		if got := results(reworded(s.state, reason)); !slices.Equal(got, want) {
			s.t.Fatalf("before %T, the reason %q changes (-want +got):\n%s", op, reason, cmp.Diff(want, got))
		}
	}
}

// With typed causes, the scenarios also give the same decisions as with the texts of older logs.
func TestWordingDecidesNothing(t *testing.T) {
	tier.From(t, tier.CI)
	files, _ := filepath.Glob("testdata/plan/*.txt") // TestPlanScenarios checks them
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}

			s := newScript(t)
			must(t, s.state, &Upgrade{LogVersion: callsVersion})
			s.before = func(op Op) {
				if submit, ok := op.(*Submit); ok {
					submit.Supervised = true
				}
				s.checkWording(op)
			}
			if diff := cmp.Diff(string(text), s.run(string(text))); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestReasonsOfRelease08(t *testing.T) {
	for reason, want := range map[string]Cause{
		"suspended for b-2, while waiting for its client: the callback after epoch 3 has not returned": {Kind: AwaitsCallback, Epoch: 2},
		"suspended, waiting for its client, which is not connected, after epoch 3: repeat the call":    {Kind: AwaitsCallback, Epoch: 2, ClientLost: true},
		"suspended, waiting for its client: the loader has not sent the batch of step 8":               {Kind: AwaitsBatch, Step: 8},
		"waiting for memory: the job needs 4 workers (w1 is lost)":                                     {Kind: AwaitsMemory, Fault: "w1 is lost"},
		"queued: resumed": {},
	} {
		j := &Job{Phase: Waiting, Reason: reason, Cursor: Cursor{Epoch: 2}, Feed: Feed{Next: 7}}
		if got := j.Why(); got != want {
			t.Errorf("%s: %+v", reason, got)
		}
	}

	// During an upgrade, the text is all that the log has.
	for _, w := range []ClientWait{{}, {Silent: 1}, {Step: 1}, {Step: 1, Silent: 1}, {Silent: 1, NoAttachKey: true}} {
		if got := causeOfOldReason(&Job{Reason: w.Reason()}); got != w.Cause() {
			t.Errorf("release 0.8 reads %q as %+v", w.Reason(), got)
		}
	}
}

func TestWaitNamesAStep(t *testing.T) {
	s := newScript(t)
	must(t, s.state, &Upgrade{LogVersion: callsVersion})
	s.run("up w1\nsubmit a\n----\n")
	s.clients["a-1"] = ClientWait{Kind: AwaitsCallback, Step: 140, For: time.Hour, Silent: time.Hour}
	s.plan()

	j := restored(t, s.state).jobs["a-1"]
	if !j.SuspendedForClient() || j.SuspendedForBatch() || j.Why().Step != 140 || !strings.Contains(j.Reason, "after step 140") {
		t.Errorf("%+v: %s", j.Why(), j.Reason)
	}
}

// A fault explains a restart, but is no longer the job's reason once the new workers have made progress.
func TestRecoveredJobDropsItsFault(t *testing.T) {
	s := newScript(t)
	must(t, s.state, &Upgrade{LogVersion: callsVersion})
	for _, step := range []struct{ script, want string }{
		{"submit a\nmanual a-1\nup w1\nup w2\n----\n\nprogress a-1 0/10\nholds w1 a-1 0/10", "running"},
		{"down w2\nwait 1s", "w2 is lost"},
		{"progress a-1 0/11", "running"},
	} {
		s.run(step.script + "\n----\n")
		if got := s.state.jobs["a-1"].WithOccupants(nil); got != step.want {
			t.Errorf("after %q: got the reason %q, want %q", step.script, got, step.want)
		}
	}
}
