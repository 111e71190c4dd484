package training

import (
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A job is resolved by the command, or else by the coordinator, which does so unless the request has a resolved job.
func TestATrainingResolvesItsJobOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	const data = "name: rows\ndata: {format: csv, train: rows.csv, target: y, test: {fraction: 0.2}}\nepochs: 1\n"
	const layers = data + "model: [dense]\nloss: mse\noptimizer: adam\nglobal_batch: 64\n"
	rows := "a,y\n"
	for i := range 200 {
		rows += fmt.Sprintf("%d,%d.5\n", i*37%101, i*13%59)
	}
	if err := os.WriteFile("rows.csv", []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]int32{
		data + "model: auto\n":         1,
		layers:                         1,
		layers + "workers: {min: 2}\n": 1,
		layers + "resolved: true\n":    0,
	} {
		var count atomic.Int32
		ctx := progress.With(t.Context(), func(doing string, _, _ int64) {
			if doing == resolve.Resolving {
				count.Add(1)
			}
		})
		training := Training{
			File:   jobfile.File{Path: "job.yaml", Content: []byte(text), Log: io.Discard},
			On:     runner.Target{Log: io.Discard, Local: localcluster.Config{InProcess: true, Coordinators: 1, Workers: 1, Threads: 1}},
			Out:    "model.safetensors",
			Runs:   "none",
			Resume: Resumption{Dir: NoCheckpoints},
			Notes:  io.Discard,
		}
		spec, request, err := training.Read(ctx)
		if err == nil {
			_, err = training.Run(ctx, spec, request)
		}
		if err != nil {
			t.Fatal(err)
		}

		sent, err := job.Decode("job.yaml", request.JobYaml, request.Overrides)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sent.Resolved(); err != nil {
			count.Add(1)
		}
		if count.Load() != want {
			t.Errorf("this job was resolved %d times, want %d:\n%s", count.Load(), want, text)
		}
	}
}
