package runs

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestASuccessorTakesInTheRunBeforeIt(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, EndedAt: timestamppb.Now(), Epochs: 1, History: []*pb.EpochResult{{GlobalStep: 2}}}
	continued(t, s, "a-1", job, 1, 2)

	for step := range int64(2) { // as after a restart of the coordinator
		rec, err := s.Continue("a-2")
		if err != nil {
			t.Fatal(err)
		}
		s.Extend(rec, Follows{Run: "a-1", Epochs: 1, Steps: 2})
		if rec.LastStep() != step {
			t.Errorf("the job's last step is %d, want %d", rec.LastStep(), step)
		}
		if err := errors.Join(rec.Update(job, []*pb.StepPoint{point(step + 1)}), rec.Close(nil, "")); err != nil {
			t.Fatal(err)
		}
	}

	run, err := s.Open("a-2")
	if err != nil || len(run.Job.History) != 2 || run.Job.History[1].Epoch != 1 || run.Result.GlobalStep != 4 {
		t.Fatalf("%+v, %v", run, err)
	}
	if steps, _ := s.Steps("a-2"); len(steps) != 4 || steps[3].GlobalStep != 4 {
		t.Errorf("steps: %v", steps)
	}
	if all, _ := NewIndex(s).List(); len(all.Rows) != 1 {
		t.Errorf("%d runs are listed", len(all.Rows))
	}
	if err := s.Delete("a-2"); err != nil || s.Has("a-1") {
		t.Errorf("the earlier run is left: %v", err)
	}
}
