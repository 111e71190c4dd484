package runner

import (
	"io"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Inside `lockstep run`, a job must survive the loss of machines, but must still use as many as it has asked for.
func TestLaunchTurnsTheMinimumIntoAPreference(t *testing.T) {
	const text = "{name: a, data: {format: csv, train: a.csv, target: y}, model: [dense], loss: mse, optimizer: {sgd: 0.1}, epochs: 1, global_batch: 8}"
	c := &Conn{on: &Target{Log: io.Discard}}
	for workers, want := range map[string]int{"{min: 3}": 3, "{min: 2, prefer: 4}": 4, "{min: 1}": 0} {
		request := &pb.SubmitRequest{JobYaml: []byte(text), Overrides: []string{"workers=" + workers}}
		spec, err := job.Decode("job.yaml", request.JobYaml, request.Overrides)
		if err == nil {
			request, err = c.fitToLaunch(t.Context(), &jobfile.Job{Spec: spec}, request)
		}
		if err == nil {
			spec, err = job.Decode("job.yaml", request.JobYaml, request.Overrides)
		}
		if err != nil {
			t.Fatal(err)
		}
		if spec.Workers.Min != 1 || spec.Workers.Prefer != want {
			t.Errorf("workers %s: the job needs %d and prefers %d, want 1 and %d", workers, spec.Workers.Min, spec.Workers.Prefer, want)
		}
	}
}
