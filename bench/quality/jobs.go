//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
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
	// slowLatency is the one-way delay of slow links.
	slowLatency time.Duration
	workers     []int // on which the plan is timed, in this order
	// set has the overrides with which the jobs have the text of their recorded results.
	set   string
	tasks []task
}

// tunedAdam gives a one-machine job the settings that a plan would add, which also help it.
const tunedAdam = "optimizer.adamw.beta1=0.8 optimizer.adamw.beta2=0.95 schedule.cosine.hold=0.6"

// recorded selects the rules of the recorded trainings.
const recorded = "edition=9 version=0.8"

// largeSize has jobs that are not trained here. They are planned by the rules of a version, for machines with some cores.
func largeSize(version string, cores int) size {
	return size{name: "large", cores: cores, workers: []int{planned}, set: "version=" + version, tasks: []task{
		{"distilbert", "DistilBERT", "splits/wordnet", "bench/quality/distilbert.yaml", "", true},
		{"minilm", "MiniLM-L6", "splits/clinc", "bench/quality/minilm.yaml", "", true},
		{"resnet18", "ResNet-18", "splits/cifar-small", "bench/quality/resnet18.yaml", "", true},
	}}
}

func sizes() []size {
	return []size{
		{"small", 2, 0, time.Millisecond, nil, recorded, []task{
			{"resnet", "ResNet, 6 layers", "fashion-mnist", "bench/quality/small-resnet.yaml", "", false},
			{"gpt", "GPT, 2 blocks", "tinyshakespeare", "bench/quality/small-gpt.yaml", tunedAdam, false},
			{"lora", "SmolLM2-135M, LoRA, 16 tokens", "tinyshakespeare", "bench/quality/lora.yaml", "data.length=16 data.train.take=20000 data.test.fraction=0.2", false},
			{"gru", "GRU, 64 units", "tinyshakespeare", "examples/shakespeare-gru/job.yaml", "model[0].embedding=32 model[1].gru=64 data.length=32 epochs=2 global_batch=32 lanes=1 " +
				"optimizer=adam optimizer.adam.lr=0.005 optimizer.adam.clip_norm=1 schedule=cosine schedule.cosine.warmup=50", true},
			{"cnn", "CNN, 8 and 16 filters", "fashion-mnist", "examples/fashion-mnist/job.yaml",
				"model[0].conv2d.filters=8 model[3].conv2d.filters=16 model[8].dense.units=32 optimizer.adam.lr=0.003 epochs=2 lanes=1 workers=null", true},
		}},
		{"full", 8, 16, 25 * time.Millisecond, []int{planned, 1, 16, 4, 2}, recorded, []task{
			{"gpt", "GPT, 4 blocks", "tinyshakespeare", "examples/shakespeare-gpt/job.yaml", "epochs=5 optimizer=adamw optimizer.adamw.lr=0.003 " +
				"optimizer.adamw.weight_decay=0.1 optimizer.adamw.clip_norm=1 schedule=cosine schedule.cosine.warmup=100 schedule.cosine.end=0.1 " + tunedAdam, false},
			{"resnet", "ResNet, 7 layers", "fashion-mnist", "examples/fashion-resnet/job.yaml", "epochs=4", false},
			{"lora", "SmolLM2-135M, LoRA", "tinyshakespeare", "bench/quality/lora.yaml", "", false},
		}},
		{"long", 8, 16, 25 * time.Millisecond, []int{planned, 1, 16}, recorded, []task{
			{"gpt", "long GPT", "gcide", "bench/quality/long-gpt.yaml", "", true},
			{"lora", "long LoRA", "gcide", "bench/quality/long-lora.yaml", "", true},
		}},
	}
}

// target describes the cluster for a plan, and whether the plan may choose Muon.
type target struct {
	machines int // 0 for the job without a plan
	// muon lets the plan change the optimizer. It may always adjust all else that the job names.
	muon bool
	// slow stands for the links between sites, instead of those of a local network.
	slow bool
}

// link returns the links of a target, for a size.
func (t target) link(s size) cost.Link {
	if t.slow {
		return cost.Link{BitsPerSecond: slowRate, Latency: s.slowLatency}
	}
	return cost.Link{BitsPerSecond: linkRate, Latency: job.DefaultLatency}
}

// plan resolves a task of a size. Only long and large jobs have their default precision.
func (t task) plan(ctx context.Context, data string, s size, to target, set ...string) (*prepare.Job, error) {
	text, err := os.ReadFile(t.file)
	if err != nil {
		return nil, err
	}
	link, adjust := to.link(s), slices.DeleteFunc(job.AdjustableSettings(), func(name string) bool { return name == "optimizer" && !to.muon })
	scale := fmt.Sprintf("scale={machines: %d, network: %s, latency: %s, cores: %d, adjust: [%s]}",
		to.machines, bitrate.Rate(link.BitsPerSecond), link.Latency, s.cores, strings.Join(adjust, ", "))
	if to.machines == 0 {
		scale = "scale=null"
	}
	float32Only := s.name == "small" || s.name == "full"
	if float32Only {
		set = append(set, "precision=float32")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	reader := job.Reader{Decoding: dataset.Decoding{Cache: filepath.Join(cache, "lockstep-bench", "data")}}
	spec, err := reader.Decode(t.file, text, slices.Concat(strings.Fields(t.set), []string{scale}, set, strings.Fields(s.set)))
	if err != nil {
		return nil, err
	}
	root, err := filepath.Abs(filepath.Join(data, t.data))
	if err != nil {
		return nil, err
	}
	j, err := prepare.Outline(ctx, spec, root)
	if err == nil && float32Only { // a resolved job is in float32 without the field, and results are kept by the hash of that text
		j.Spec, err = j.Spec.With(job.Setting{Path: "precision"})
	}
	return j, err
}

// settings describes how a job trains.
func settings(j *prepare.Job) string {
	steps, _ := j.Length()
	s := fmt.Sprintf("batch %d, %d steps, lr %v", j.Spec.GlobalBatch, steps, j.Spec.Net.Optimizer.Fields["lr"])
	if bits := j.Spec.Net.GradientBits; bits > 0 {
		s += fmt.Sprint(", int", bits)
	}
	if local := j.Plan.LocalSteps(); local > 0 {
		s += fmt.Sprintf(", %d local steps", local)
	}
	if j.Spec.Net.Optimizer.Kind == "muon" {
		s = "Muon, " + s
	}
	if j.Spec.Net.Mixed {
		s += ", mixed"
	}
	return s
}

// cluster describes the machines that a plan uses, and their links if those are slow.
func cluster(j *prepare.Job) string {
	if s := j.Spec.Scale; s != nil && s.BitsPerSecond < linkRate {
		return fmt.Sprintf("%d of %d at %s, %s", s.Planned, s.Machines, bitrate.Rate(s.BitsPerSecond), s.Latency)
	}
	return fmt.Sprint(machinesOf(j))
}

func machinesOf(j *prepare.Job) int { return max(j.Cost().Plan.Machines, 1) }

func epochsOf(j *prepare.Job) float64 {
	steps, _ := j.Length()
	return float64(steps) / float64(j.StepsPerEpoch())
}
