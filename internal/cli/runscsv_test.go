package cli

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A stopped trial shows the epoch after which it was stopped, however far its job had come.
func TestRunsOfASearchAsCSV(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	job := &pb.Job{Name: "n", State: pb.JobState_JOB_STATE_SUCCEEDED, Epochs: 3, StepsPerEpoch: 1, Cursor: &pb.Cursor{Epoch: 3}}
	var steps []*pb.StepPoint
	for e, loss := range []float64{0.123456789, 0.5, math.NaN()} {
		job.History = append(job.History, &pb.EpochResult{Epoch: int32(e), TrainLoss: -float64(e + 1), ValidationLoss: &loss})
		steps = append(steps, &pb.StepPoint{GlobalStep: int64(e + 1)})
	}
	for _, run := range []runs.Run{{ID: "a", Trial: &runs.Trial{Search: "s"}}, {ID: "b", Settings: []string{"name==1+1"}}} {
		r, err := s.Begin(run)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(r.Update(job, steps), r.Close(nil, "")); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.SetTrial("a", runs.Trial{Search: "s", Number: 4, Done: true, Stopped: 1}, []string{"model=[a, b]"}); err != nil {
		t.Fatal(err)
	}
	out, err := typed(t, "runs", "--csv", "--runs", s.Dir)
	want := `run,name,state,epoch,epochs,submitted_at,seconds,search,trial,best,validation.loss,training.loss,set.model,set.name,setting.model,setting.name
b,n,interrupted,3,3,,,,,,,-3,,'=1+1,,'=1+1
a,n,stopped,1,3,,,s,4,false,0.123456789,-1,"[a, b]",,"[a, b]",
`
	if diff := cmp.Diff(want, out); err != nil || diff != "" {
		t.Error(err, diff)
	}
	out, err = typed(t, "runs", "show", "a", "--runs", s.Dir)
	if kept, _ := s.Steps("a"); err != nil || !strings.Contains(out, "epoch 1 ") || strings.Contains(out, "epoch 2 ") || len(kept) != 1 {
		t.Errorf("%d steps, %v:\n%s", len(kept), err, out)
	}
}
