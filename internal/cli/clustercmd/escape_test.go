package clustercmd

import (
	"io"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The text of one user's job neither controls the terminal of another nor begins a line in it.
func TestTextOfJobsStaysText(t *testing.T) {
	const text = "a\x1b[2J\u009b\r\nforged"
	j := &pb.Job{Id: "j", State: pb.JobState_JOB_STATE_FAILED, Owner: text, Reason: text, Error: text, Warnings: []string{text}, Settings: []string{text},
		History: []*pb.EpochResult{{TrainMetrics: map[string]float64{text: 1}}}}
	search := &pb.Search{Owner: text, Reason: text, Trials: []*pb.SearchTrial{{Done: true, Error: text, Settings: []string{text}}}}
	for command, show := range map[string]func(io.Writer) error{
		"logs":     func(w io.Writer) error { return showEvent(w, &pb.Event{Node: text, Message: text}, false) },
		"jobs":     func(w io.Writer) error { return listJobs(w, []*pb.Job{j}, nil, false) },
		"jobs JOB": func(w io.Writer) error { return showJob(w, j, false) },
		"searches": func(w io.Writer) error { return showSearch(w, search) },
		"watch": func(w io.Writer) error {
			jobview.NewProgress(job.Reader{}, w).Update(j, nil)
			return display.Text(w, runner.ClusterOutcome(j).Error())
		},
	} {
		var out strings.Builder
		err := show(&out)
		if got := out.String(); err != nil || !strings.Contains(got, `a\x1b[2J\u009b\r`) || strings.ContainsAny(got, "\x1b\u009b\r") || strings.Contains(got, "\nforged") {
			t.Errorf("%s prints %q, %v", command, got, err)
		}
	}
}
