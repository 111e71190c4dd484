package launch

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/launch/launchenv"
)

func TestReplacementWaitsForTheStateOfItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := Config{Dir: t.TempDir(), Command: []string{"train"}, Wait: time.Minute, Log: io.Discard}
		pod.Task = launchenv.Task{Job: "job", Restarts: true}
		predecessor, err := pod.openState()
		if err != nil {
			t.Fatal(err)
		}

		other := pod
		other.Task.Job = "another job"
		if err := other.awaitPredecessor(t.Context()); err != nil {
			t.Errorf("another Job with the same command has waited in vain: %v", err)
		}
		if err := pod.awaitPredecessor(t.Context()); err == nil {
			t.Error("the replacement goes on although its predecessor has never ended")
		}

		time.AfterFunc(pod.Wait/2, predecessor.release)
		if err := pod.awaitPredecessor(t.Context()); err != nil {
			t.Fatal(err)
		}
		state, err := pod.openState()
		if err != nil {
			t.Fatal(err)
		}
		defer state.release()
		if state.path != predecessor.path {
			t.Errorf("the replacement has the state %s, and its predecessor had %s", state.path, predecessor.path)
		}
	})
}
