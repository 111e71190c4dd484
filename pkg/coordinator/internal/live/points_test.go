package live

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestWatcherThatKeepsUpGetsEveryStepOfALongJob(t *testing.T) {
	const steps = 10 * runs.MaxSteps
	var s stepPoints
	var seen int64
	for step := int64(1); step <= steps; step++ {
		s.add(&pb.StepPoint{GlobalStep: step}, true)
		s.add(&pb.StepPoint{GlobalStep: step - 1}, true) // as a new generation repeats it
		if step%1024 != 0 {
			continue
		}
		for _, p := range s.after(seen) {
			if seen++; p.GlobalStep != seen {
				t.Fatalf("got step %d, want %d", p.GlobalStep, seen)
			}
		}
	}

	if late := s.after(0); seen != steps || len(late) > 3*runs.MaxSteps || late[0].GlobalStep > 16 {
		t.Errorf("saw %d steps; a late watcher gets %d, from step %d", seen, len(late), late[0].GlobalStep)
	}
	s.rollBack([]int64{steps - 16})
	if void := s.after(steps - 16); len(void) > 0 {
		t.Errorf("%d steps after a rollback", len(void))
	}
}
