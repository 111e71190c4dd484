package web

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// described records a run with a description of its model.
func described(t *testing.T, s runs.Store, id string, d *pb.DescribeResponse) {
	t.Helper()
	r, err := s.Begin(runs.Run{ID: id})
	if err == nil {
		err = r.Describe(d)
	}
	if err == nil {
		err = r.Update(&pb.Job{Id: id, State: pb.JobState_JOB_STATE_SUCCEEDED, Epochs: 1}, nil)
	}
	if err == nil {
		err = r.Close(nil, "")
	}
	if err != nil {
		t.Fatal(err)
	}
}

// What is not known of a run, as of those of earlier releases, is null.
func TestModelOfARun(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	described(t, s, "new", &pb.DescribeResponse{About: []byte(`{"parameters":7}`)})
	record(t, s, "old", "digits", 0.875)
	h := Handler(Config{Runs: s})
	type answer struct {
		About       *struct{ Parameters int }
		Examination *struct{}
	}
	for _, id := range []string{"new", "old", "none"} {
		var a answer
		get(t, h, "/api/runs/"+id+"/model", &a)
		if (a.About != nil) != (id == "new") || a.About != nil && a.About.Parameters != 7 || a.Examination != nil {
			t.Errorf("the model of %s is %+v", id, a)
		}
	}
}
