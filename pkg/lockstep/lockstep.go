// Package lockstep trains and uses models from a Go program. Its functions run the code of
// the commands of the same names, so the same job gives the same model file.
//
//	job := lockstep.Job{File: "job.yaml", Set: []string{"epochs=5"}}
//	result, err := lockstep.Train(ctx, job, "model.safetensors", lockstep.Options{})
//	…
//	m, err := lockstep.Open("model.safetensors", lockstep.Options{})
//
// Jobs run in this process, on a coordinator and workers that are goroutines and listen on
// loopback, or on the running cluster that Options.Cluster names.
//
// Calls may run concurrently. They start no process, handle no signal and print nothing.
// When the context ends, a call cancels its jobs and returns an error that wraps the
// context's. It leaves nothing behind but its results, and any downloads in the user's cache.
package lockstep

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/cli"
	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/training"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Result describes a trained model.
type Result struct {
	Job    string // id on its cluster
	Epochs int
	Steps  int64
	// Split names the data of Loss and Metrics: "test" or, if the job has none, "validation" or "training".
	Split   string
	Loss    float64
	Metrics map[string]float64
	SHA256  string // of the model file, hex
	// RepeatedSteps counts the steps that were computed again because a gradient outgrew the range of its integers.
	RepeatedSteps int64
}

// Train trains a job and writes its model to modelFile, which is replaced atomically. It refuses a modelFile that
// is an input of the job, except the model that the job continues.
func Train(ctx context.Context, j Job, modelFile string, o Options) (*Result, error) {
	if modelFile == "" {
		return nil, errors.New("lockstep: Train needs the name of a file for the model")
	}
	return callJob(ctx, j, o, func(j Job, on runner.Target, observe runner.Observer) (*Result, error) {
		t := training.Training{File: j.file(on), On: on, Out: modelFile, OutName: "modelFile", Runs: runlog.None, Notes: on.Log, Observe: observe,
			Resume: training.Resumption{Dir: training.NoCheckpoints}}
		spec, request, err := t.Read(ctx)
		if err != nil {
			return nil, j.locate(&t.File, err)
		}
		r, err := t.Run(ctx, spec, request)
		if err != nil {
			return nil, j.locate(&t.File, err)
		}
		return new(resultOf(r.Result)), nil
	})
}

// Submit queues a job on Options.Cluster, uploads its data if the cluster lacks them, and returns
// the job's id without waiting for it. Package client follows a job and downloads its model.
func Submit(ctx context.Context, j Job, o Options) (id string, err error) {
	if len(o.Cluster.Coordinators) == 0 {
		return "", errors.New("lockstep: Submit needs Options.Cluster.Coordinators; Train also works without a cluster")
	}
	return callJob(ctx, j, o, func(j Job, on runner.Target, _ runner.Observer) (string, error) {
		file := j.file(on)
		spec, request, err := on.ReadToTrain(ctx, &file)
		if err != nil {
			return "", j.locate(&file, err)
		}
		err = on.With(ctx, func(ctx context.Context, c *runner.Conn) error {
			answer, err := c.Queue(ctx, spec, request)
			for _, note := range answer.GetNotes() {
				fmt.Fprintln(on.Log, display.OneLine(note))
			}
			id = answer.GetJobId()
			return err
		})
		return id, err
	})
}

// Open loads a model file for predictions, with the Threads and Kinds of o. The caller must close the model.
func Open(modelFile string, o Options) (*model.Model, error) {
	return model.Open(modelFile, model.Options{Threads: o.Threads, Kinds: o.Kinds})
}

// Main makes a program the lockstep tool with further layers and recipes: it runs the command in os.Args and
// exits with its code. A kind with the name of a built-in one replaces it. All programs of a cluster
// must have the same kinds; see docs/guides/go.md.
func Main(kinds nn.Kinds) { os.Exit(cli.Program{Kinds: kinds}.Main()) }

func resultOf(r runner.Result) Result {
	metrics := map[string]float64{}
	for name, value := range r.Metrics {
		metrics[name] = float64(value)
	}
	return Result{Job: r.Job, Epochs: r.Epochs, Steps: r.Steps, Split: r.Split, Loss: float64(r.Loss), Metrics: metrics, SHA256: r.WeightsSHA256, RepeatedSteps: r.RepeatedSteps}
}
