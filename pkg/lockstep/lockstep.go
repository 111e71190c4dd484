// Package lockstep trains and uses models from a Go program. Its functions run the same code as the lockstep commands
// of the same names, so a job produces the same model file either way.
//
//	job := lockstep.Job{File: "job.yaml", Set: []string{"epochs=5"}}
//	result, err := lockstep.Train(ctx, job, "model.safetensors", lockstep.Options{})
//	…
//	m, err := lockstep.Open("model.safetensors", lockstep.Options{})
//
// By default, jobs run in this process, on a coordinator and workers that are goroutines and listen on the loopback
// interface. Set Options.Cluster to use a running cluster instead.
//
// The functions may be called concurrently. They do not start processes, handle signals or print anything. When its
// context ends, a function cancels its jobs and returns an error that wraps the context's error. It leaves no files
// behind except for its results and any downloads in the user's cache.
//
// In Job.Train and Job.Test, a vector or a one-column matrix holds one class or number for each record. If each record
// needs several axes, begin the network with a reshape layer.
package lockstep

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/lockstep-ml/lockstep/internal/cli"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/workflow/training"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Result describes a trained model.
type Result struct {
	Job    string // Job is the job's ID on the cluster that trained it.
	Epochs int
	Steps  int64
	// Split is the data split on which Loss and Metrics were measured. It is "test" if the job has test data, and
	// otherwise "validation" or "training".
	Split   string
	Loss    float64
	Metrics map[string]float64
	SHA256  string // SHA256 is the hash of the model file, in hex.
	// NewValues is set if the values of a table's column repeat and explain much of the target, as a patient's ID may.
	// Loss and Metrics then hold only for values that the model knows, and NewValues has the score for other values.
	NewValues *NewValues
	// RepeatedSteps counts the steps that had to be recomputed because a gradient overflowed the integer range in which
	// gradients are summed.
	RepeatedSteps int64
}

// NewValues is the score on new values of a column, which a second training has measured. If that was not possible, its
// field Unmeasured gives the reason.
type NewValues = jobjson.NewValues

// Train trains a job and writes the model to modelFile, replacing that file atomically. It returns an error if
// modelFile is one of the job's inputs, unless it is the model whose training the job continues.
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

// Submit queues a job on Options.Cluster and returns the job's ID without waiting for it to finish. It uploads the
// job's data if the cluster does not have it. Use package client to watch the job and download its model.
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

// Open loads a model file for inference. It uses only the Threads and Kinds fields of o. The caller must close the
// model.
func Open(modelFile string, o Options) (*model.Model, error) {
	return model.Open(modelFile, model.Options{Threads: o.Threads, Kinds: o.Kinds})
}

// Main runs the lockstep command-line tool, extended with custom layers and recipes. It runs the command in os.Args and
// then exits the process with the command's exit code.
//
// A custom kind replaces a built-in kind of the same name. Every program in a cluster must be built with the same
// kinds; see docs/use/go.md.
func Main(kinds nn.Kinds) { os.Exit(cli.Program{Kinds: kinds}.Main()) }

func resultOf(r runner.Result) Result {
	metrics := map[string]float64{}
	for name, value := range r.Metrics {
		metrics[name] = float64(value)
	}
	return Result{Job: r.Job, Epochs: r.Epochs, Steps: r.Steps, Split: r.Split, Loss: float64(r.Loss), Metrics: metrics, SHA256: r.WeightsSHA256, RepeatedSteps: r.RepeatedSteps,
		NewValues: r.NewValues}
}
