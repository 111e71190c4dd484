package jobview

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestModelIsComparedWithItsStart(t *testing.T) {
	epoch := func(loss float64, kept bool) *pb.EpochResult {
		return &pb.EpochResult{ValidationLoss: &loss, Kept: kept}
	}
	for _, c := range []struct {
		start, last *pb.EpochResult
		want        string
	}{
		{nil, epoch(2, false), ""},
		{epoch(1, false), epoch(1.001, false), ""},
		{epoch(1, false), epoch(2, false), "the validation loss rose from 1.0000 at the start to 2.0000"},
		{&pb.EpochResult{ValidationLoss: new(1.0), Seen: true}, epoch(2, false), ""},
		{epoch(1, true), epoch(2, false), ""}, // the job has a warning
		{epoch(1, true), epoch(2, true), ""},  // by another metric
	} {
		c.last.Start = c.start
		history := []*pb.EpochResult{c.last}
		if got := compareWithStart(runs.Start(history), runs.Result(&pb.Job{History: history})); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%v: %q, want %q", c.last, got, c.want)
		}
	}
}
