package daemon

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/remote/s3test"
	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
	"github.com/lockstep-ml/lockstep/pkg/worker"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// After the disks of all workers and the coordinator's files are lost, other workers continue the job from the copies of its
// checkpoints in S3, and get the same model. The copies go with the job.
func TestJobSurvivesAllDisks(t *testing.T) {
	bucket := s3test.Start(t)
	c := newNodes(t)
	start := func(ids ...string) (lose func()) {
		var stops []func()
		for _, id := range ids {
			stops = append(stops, c.worker(worker.Config{ID: id, CopyCheckpoints: "s3://sets/copies"}))
		}
		return func() {
			for i, stop := range stops {
				stop()
				if err := os.RemoveAll(filepath.Join(c.dir, ids[i])); err != nil {
					t.Error(err)
				}
			}
		}
	}
	until := func(id string, ok func(*pb.Job) bool) *pb.Job {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			j, err := c.Job(t.Context(), id)
			if err != nil || time.Now().After(deadline) || j.State == pb.JobState_JOB_STATE_FAILED {
				t.Fatalf("%v, %v", j, err)
			}
			if ok(j) {
				return j
			}
		}
	}
	done := func(j *pb.Job) bool { return j.State == pb.JobState_JOB_STATE_SUCCEEDED }

	lose := start("w1", "w2")
	short := []string{"epochs=600", "checkpoint.every=30", "checkpoint.keep=2"}
	calm := until(c.submit(short...), done)
	id := c.submit(short...)
	lost := until(id, func(j *pb.Job) bool { return len(j.Checkpoints) > 0 })
	lose()
	disktest.Corrupt(t, filepath.Join(c.dir, "c1"))
	defer start("w3", "w4")() // while the server is still there
	got := until(id, done)
	if got.WeightsSha256 != calm.WeightsSha256 || len(got.History) != len(calm.History) {
		t.Errorf("after the loss at %v, the model is %s with %d epochs, want %s with %d", lost.Cursor, got.WeightsSha256, len(got.History), calm.WeightsSha256, len(calm.History))
	}
	var log []string
	if err := c.Logs(t.Context(), id, false, func(e *pb.Event) error { log = append(log, e.Message); return nil }); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(strings.Join(log, "\n"), "continues from the copy of the checkpoint at ") {
		t.Errorf("no copy was used:\n%s", strings.Join(log, "\n"))
	}
	for _, node := range []string{"c1", "w3", "w4"} {
		disktest.Corrupt(t, filepath.Join(c.dir, node))
	}
	if err := c.Download(t.Context(), calm.Id, io.Discard); err != nil {
		t.Errorf("the model that only S3 has: %v", err)
	}
	if err := c.Delete(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		left, err := filepath.Glob(filepath.Join(bucket, "copies", id+".*", "*"))
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("copies of a deleted job: %v, %v", left, err)
		}
		if len(left) == 0 {
			return
		}
	}
}
