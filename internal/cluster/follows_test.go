package cluster

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// contended returns a script in which ann's job a-1 has ended, and the job b-2 of another user or of hers has got the only worker.
// follow queues a successor, plans, and returns it.
func contended(t *testing.T, other string) (s *script, follow func(owner, earlier string) *Job) {
	s = newScript(t)
	must(t, s.state, &Upgrade{LogVersion: buildinfo.LogVersion})
	submit := func(op Submit) *Job {
		op.Supervised, op.Lanes, op.MinWorkers, op.MaxWorkers, op.Epochs, op.StepsPerEpoch = true, 8, 1, 8, 3, 100
		id, err := s.apply(&op)
		if err != nil {
			t.Fatal(err)
		}
		s.run("wait 10s\n----\n")
		s.run("wait 10s\n----\n")
		return s.state.jobs[id]
	}

	s.run("up w1\n----\n")
	submit(Submit{Name: "a", Owner: "ann"})
	submit(Submit{Name: "b", Owner: other})
	s.run("done a-1\n----\n")

	return s, func(owner, earlier string) *Job {
		return submit(Submit{Name: "a", Owner: owner, Follows: Follows{Job: Reference(earlier, s.state.jobs[earlier].SubmittedAt), Steps: 5}})
	}
}

func TestASuccessorKeepsThePlace(t *testing.T) {
	for _, other := range []string{"ann", "bob"} {
		_, follow := contended(t, other)
		if j := follow("ann", "a-1"); j.Phase != Running || j.Follows.Job != "a-1" {
			t.Errorf("before a job of %s, it is %s: %s", other, j.Phase, j.Reason)
		}
		if j := follow("ann", "a-1"); j.Follows != (Follows{}) {
			t.Errorf("a second successor has got %+v", j.Follows)
		}
	}
}

func TestOnlyTheOwnerContinuesAJob(t *testing.T) {
	s, follow := contended(t, "bob")
	if j := follow("eve", "a-1"); j.Phase == Running || j.Follows != (Follows{}) || s.state.jobs["a-1"].Followed {
		t.Errorf("the job of another user is %s, with %+v", j.Phase, j.Follows)
	}
}

func TestAPlaceExpires(t *testing.T) {
	s, follow := contended(t, "ann")
	s.now = s.now.Add(maxGap + time.Second)
	if j := follow("ann", "a-1"); j.Phase == Running || j.Follows.Job != "a-1" {
		t.Errorf("a late successor is %s, with %+v", j.Phase, j.Follows)
	}
}

func TestSuccessorsShareOneTurn(t *testing.T) {
	s, follow := contended(t, "bob")
	j, began := follow("ann", "a-1"), s.now
	for j.Phase == Running && s.now.Sub(began) < time.Hour {
		s.run("wait 2m\ndone " + j.ID + "\n----\n")
		j = follow("ann", j.ID)
	}
	if lasted := s.now.Sub(began); lasted < DefaultTimeSlice/2 || lasted > 2*DefaultTimeSlice {
		t.Errorf("the chain has kept the worker for %s", lasted)
	}
}
