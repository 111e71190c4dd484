// Train-in-go trains the job of a file in this process, without a cluster, and writes the
// model. It is, byte for byte, the model that `lockstep train` makes. It uses public packages
// only, so it also builds in a module of its own.
//
//	go run ./examples/train-in-go examples/digits/job.yaml digits.safetensors
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: train-in-go JOB.yaml MODEL.safetensors")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Stdout, os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

// run trains a job, with paths relative to its file, and writes the model.
func run(ctx context.Context, out io.Writer, jobFile, modelFile string) error {
	text, err := os.ReadFile(jobFile)
	if err != nil {
		return err
	}
	spec, err := job.Decode(jobFile, text, nil)
	if err != nil {
		return err
	}
	j, err := prepare.New(ctx, spec, filepath.Dir(jobFile)) // reads and checks the data
	if err != nil {
		return err
	}
	engine, err := tensor.New(tensor.Config{Threads: runtime.NumCPU()})
	if err != nil {
		return err
	}
	defer engine.Close()
	weights, err := train(ctx, out, engine, j)
	if err != nil {
		return err
	}
	parts := model.Parts{Name: spec.Name, Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: weights}
	if parts.Provenance, err = model.ProvenanceOf(j); err != nil {
		return err
	}
	m, err := model.New(parts, model.Options{})
	if err != nil {
		return err
	}
	defer m.Close()
	f, err := os.Create(modelFile)
	if err != nil {
		return err
	}
	return errors.Join(m.WriteSafetensors(f), f.Close())
}

// train trains the network from its first weights to the end of the job, and returns the
// weights of the model.
func train(ctx context.Context, out io.Writer, engine *tensor.Engine, j *prepare.Job) ([]nn.Tensor, error) {
	records, err := open(ctx, j, j.Train)
	if err != nil {
		return nil, err
	}
	defer records.Close()
	judged := j.Validation // after every epoch
	if judged == nil {
		judged = j.Test
	}
	rows := j.Train.Dealer.MaxLaneCount()
	if judged != nil {
		rows = max(rows, judged.Dealer.MaxLaneCount())
	}
	trainer, err := nn.NewTrainer(engine, j.Plan, j.Spec.Workers.Rows(rows, j.Spec.Lanes), j.Spec.Lanes)
	if err != nil {
		return nil, err
	}
	trainer.Init()
	steps, _ := j.Length()
	for step := 1; step <= steps; step++ {
		batch, err := records.Next(ctx)
		if err != nil {
			return nil, err
		}
		outcome, err := learn(trainer, batch)
		if err != nil {
			return nil, fmt.Errorf("step %d: %w", step, err)
		}
		if step%j.StepsPerEpoch() != 0 && step < steps {
			continue
		}
		fmt.Fprintf(out, "epoch %d: loss %.4f", batch.Epoch+1, outcome.Loss)
		stop, err := judge(ctx, out, trainer, j, judged)
		if err != nil {
			return nil, err
		}
		if fmt.Fprintln(out); stop != "" {
			fmt.Fprintln(out, stop)
			break
		}
	}
	return trainer.ParamTensors(), nil
}

// learn updates the parameters by one batch.
func learn(trainer *nn.Trainer, batch *nn.Batch) (outcome nn.Outcome, err error) {
	for again := true; again && err == nil; again = outcome.Repeat {
		if err = trainer.Gradient(batch, nil); err == nil {
			outcome, err = trainer.Commit()
		}
	}
	return outcome, err
}

// judge measures the network on a split, which may be nil. Early stopping and the learning
// rate may follow the result: stop says why training should end, or is empty.
func judge(ctx context.Context, out io.Writer, trainer *nn.Trainer, j *prepare.Job, split *prepare.Split) (stop string, err error) {
	if split == nil {
		return "", nil
	}
	records, err := open(ctx, j, split)
	if err != nil {
		return "", err
	}
	defer records.Close()
	trainer.ResetEval()
	for range split.Dealer.StepsPerEpoch() {
		batch, err := records.Next(ctx)
		if err == nil {
			err = trainer.Evaluate(batch)
		}
		if err != nil {
			return "", err
		}
	}
	trainer.EvalStats()
	loss, metrics, err := trainer.EvalResult()
	if err != nil {
		return "", err
	}
	fmt.Fprintf(out, ", %s loss %.4f", split.Manifest.Split, loss)
	for i, name := range j.Plan.MetricNames() {
		fmt.Fprintf(out, ", %s %.4f", name, metrics[i])
	}
	return trainer.Evaluated(loss, metrics).Stop, nil
}

// reader reads the batches of a split, in the order of the job.
type reader struct {
	*dataset.Loader
	set *dataset.Set
}

func open(ctx context.Context, j *prepare.Job, split *prepare.Split) (*reader, error) {
	set, err := dataset.Open(ctx, j.Spec.Data, j.Root, split.Manifest, "")
	if err != nil {
		return nil, err
	}
	if split == j.Train {
		if err := set.Augment(j.Spec.Augment, j.Spec.Seed); err != nil {
			return nil, errors.Join(err, set.Close())
		}
	}
	lanes := make([]int, j.Spec.Lanes) // this process computes all of them
	for i := range lanes {
		lanes[i] = i
	}
	return &reader{set.Loader(ctx, split.Dealer, lanes, 0, 0, 2), set}, nil
}

// Close stops reading and closes the files.
func (r *reader) Close() error {
	r.Loader.Close()
	return r.set.Close()
}
