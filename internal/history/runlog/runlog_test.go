package runlog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestRecordingSurvivesAFailedWrite(t *testing.T) {
	var warnings strings.Builder
	store := runs.Store{Dir: t.TempDir()}
	k := Folder(store.Dir).Keep("job", "", nil, &warnings)
	obstacle := filepath.Join(store.Dir, k.Recorder.ID(), "epochs.json.partial")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	k.Update(&pb.Job{State: pb.JobState_JOB_STATE_QUEUED}, nil)
	k.Update(&pb.Job{State: pb.JobState_JOB_STATE_RUNNING, History: []*pb.EpochResult{{}}}, nil)
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	k.End(t.Context(), nil, nil, "")
	if r, err := store.Open("job"); err != nil || len(r.Job.History) != 1 || strings.Count(warnings.String(), "warning") != 1 {
		t.Errorf("want one epoch and one warning: %+v, %v\n%s", r, err, &warnings)
	}
}
