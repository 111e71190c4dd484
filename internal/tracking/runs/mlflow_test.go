package runs

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The layout is that of MLflow; testdata/mlflow_runs.py shows what MLflow reads.
func TestMLflow(t *testing.T) {
	s, to := Store{Dir: t.TempDir()}, MLflow{t.TempDir()}
	loss := 0.25
	job := &pb.Job{Id: "digits-1", Name: "digits", SpecYaml: []byte("name: digits\nmodel: [{dense: 8}]\ndata: {columns: {a/b: \"x\\ny\"}}\n"),
		State: pb.JobState_JOB_STATE_FAILED, SubmittedAt: timestamppb.New(time.Unix(1e9, 0)), EndedAt: timestamppb.New(time.Unix(1e9+60, 0)),
		History: []*pb.EpochResult{{TrainLoss: 2, TrainMetrics: map[string]float64{"rating/r2": math.NaN()}, TestLoss: &loss, GlobalStep: 2}}}
	for _, id := range []string{"digits-1", "digits-2"} {
		continued(t, s, id, job, 1, 2)
	}
	for _, id := range []string{"digits-1", "digits-2", "digits-1"} { // the last replaces the first
		r, err := s.Open(id)
		if err != nil {
			t.Fatal(err)
		}
		if err := to.Add(s, r); err != nil {
			t.Fatal(err)
		}
	}
	experiments, _ := filepath.Glob(filepath.Join(to.Dir, "*", "meta.yaml"))
	all, _ := filepath.Glob(filepath.Join(to.Dir, "*", "*", "meta.yaml"))
	if len(experiments) != 1 || len(all) != 2 {
		t.Fatalf("%d experiments with %d runs, want 1 with 2", len(experiments), len(all))
	}
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(filepath.Dir(all[0]), name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var meta struct {
		Experiment string `yaml:"experiment_id"`
		Run        string `yaml:"run_id"`
		Status     int
		End        int64  `yaml:"end_time"`
		Artifacts  string `yaml:"artifact_uri"`
	}
	if err := yaml.Unmarshal([]byte(read("meta.yaml")), &meta); err != nil {
		t.Fatal(err)
	}
	dir := filepath.ToSlash(filepath.Dir(all[0]))
	if !strings.HasSuffix(dir, meta.Experiment+"/"+meta.Run) || !strings.HasSuffix(meta.Artifacts, dir+"/artifacts") || meta.Status != flowFailed || meta.End != (1e9+60)*1000 {
		t.Errorf("%s has %+v", dir, meta)
	}
	for name, want := range map[string]string{"params/model.0.dense": "8", "params/data.columns.a_b": "x y", "artifacts/job.yaml": string(job.SpecYaml)} {
		if got := read(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	for name, want := range map[string]string{"train/loss": " 1 1\n", "train/accuracy": " 0.5 2\n", "test/loss": " 0.25 2\n", "train_epoch/rating/r2": " NaN 2\n"} {
		if got := read("metrics/" + name); !strings.Contains(got, want) {
			t.Errorf("%s is %q, want a line with%q", name, got, want)
		}
	}
}
