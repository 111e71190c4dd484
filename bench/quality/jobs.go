package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/bitrate"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// task is a one-machine job.
type task struct {
	name, title string
	data        string // its folder below -data
	file, set   string // the job file, and its overrides, separated by spaces
	heldOut     bool   // the rules of scale were not chosen on it
}

// size is a set of tasks, and the machines that they are planned for.
type size struct {
	name  string
	cores int
	lanes int // the least that the plan for 8 machines gets, so that more workers can run it
	tasks []task
}

// tunedAdam gives a one-machine job the settings that a plan would add, which also help it.
const tunedAdam = "optimizer.adamw.beta1=0.8 optimizer.adamw.beta2=0.95 schedule.cosine.hold=0.6"

func sizes() []size {
	return []size{
		{"small", 2, 0, []task{
			{"encoder", "BERT-Tiny", "banking77", "examples/intents/job.yaml", "model=hf://google/bert_uncased_L-2_H-128_A-2 epochs=3", false},
			{"resnet", "ResNet, 6 layers", "fashion-mnist", "bench/quality/small-resnet.yaml", "", false},
			{"gpt", "GPT, 2 blocks", "tinyshakespeare", "bench/quality/small-gpt.yaml", tunedAdam + " optimizer.adamw.lr=0.01", false},
			{"lora", "SmolLM2-135M, LoRA, 16 tokens", "tinyshakespeare", "bench/quality/lora.yaml", "data.length=16 data.train.take=20000 data.test.fraction=0.2", false},
			{"gru", "GRU, 64 units", "tinyshakespeare", "examples/shakespeare-gru/job.yaml", "model[0].embedding=32 model[1].gru=64 data.length=32 epochs=2 global_batch=32 lanes=1", true},
			{"cnn", "CNN, 8 and 16 filters", "fashion-mnist", "examples/fashion-mnist/job.yaml",
				"model[0].conv2d.filters=8 model[3].conv2d.filters=16 model[8].dense.units=32 optimizer.adam.lr=0.003 epochs=2 lanes=1 workers=null", true},
		}},
		{"full", 8, 16, []task{
			{"gpt", "GPT, 4 blocks", "tinyshakespeare", "examples/shakespeare-gpt/job.yaml", "epochs=5 " + tunedAdam + " optimizer.adamw.lr=0.003", false},
			{"resnet", "ResNet, 7 layers", "fashion-mnist", "examples/fashion-resnet/job.yaml", "epochs=4", false},
			{"encoder", "MiniLM", "banking77", "examples/intents/job.yaml", "epochs=3", false},
			{"lora", "SmolLM2-135M, LoRA", "tinyshakespeare", "bench/quality/lora.yaml", "", false},
		}},
	}
}

// plan resolves a task for a number of machines with some cores. The plan may adjust all that the job names.
func (t task) plan(ctx context.Context, data string, machines, cores int, set ...string) (*prepare.Job, error) {
	text, err := os.ReadFile(t.file)
	if err != nil {
		return nil, err
	}
	scale := fmt.Sprintf("scale={machines: %d, network: %s, cores: %d, adjust: [%s]}",
		machines, bitrate.Rate(linkRate), cores, strings.Join(job.AdjustableSettings(), ", "))
	spec, err := job.Decode(t.file, text, slices.Concat(strings.Fields(t.set), []string{scale}, set))
	if err != nil {
		return nil, err
	}
	root, err := filepath.Abs(filepath.Join(data, t.data))
	if err != nil {
		return nil, err
	}
	return prepare.Resolve(ctx, spec, root)
}

// settings describes how a job trains.
func settings(j *prepare.Job) string {
	steps, _ := j.Length()
	s := fmt.Sprintf("batch %d, %d steps, lr %v", j.Spec.GlobalBatch, steps, j.Spec.Net.Optimizer.Fields["lr"])
	if bits := j.Spec.Net.GradientBits; bits > 0 {
		s += fmt.Sprint(", int", bits)
	}
	return s
}
