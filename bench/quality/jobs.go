//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// task is a benchmark job, with settings for training on a single machine.
type task struct {
	name, title string
	data        string // data is the dataset's folder, relative to the -data flag.
	file, set   string // file is the job file, and set holds its overrides, separated by spaces.
	heldOut     bool   // heldOut is true if the task was not used to tune the rules that scale jobs to clusters.
	// standsFor is the number of times that the real dataset is larger than the task's data. 0 means 1.
	standsFor float64
}

func (t task) dataFactor() float64 { return max(t.standsFor, 1) }

// size is a suite of benchmark jobs of similar size, together with the machines that they are planned for.
type size struct {
	name  string
	cores int
	// lanes is the minimum number of slices per batch when a job is adapted to 8 machines, so that more than 8 workers
	// can run it too.
	lanes int
	// slowLatency is the one-way latency of the emulated links between sites.
	slowLatency time.Duration
	// simulated lists the numbers of machines for which the jobs are planned and simulated.
	simulated []int
	// set holds overrides for all tasks. They keep the resolved jobs identical to those of the recorded results.
	set   string
	tasks []task
}

// tunedAdam holds optimizer settings that lockstep would add when it scales a job to a cluster. They also help on a
// single machine, so the baseline job gets them too.
const tunedAdam = "optimizer.adamw.beta1=0.8 optimizer.adamw.beta2=0.95 schedule.cosine.hold=0.6"

// recorded selects the numerics with which the recorded results were trained. Their defaults were those of release 0.8.
const recorded = "edition=9"

// largeSize returns the suite of jobs that are too large to train here, and are only simulated. They are planned for
// machines with the given number of cores.
func largeSize(cores int) size {
	return size{name: "large", cores: cores, simulated: []int{planned}, tasks: []task{
		{name: "distilbert", title: "DistilBERT", data: "splits/wordnet", file: "bench/quality/distilbert.yaml", heldOut: true},
		{name: "minilm", title: "MiniLM-L6", data: "splits/clinc", file: "bench/quality/minilm.yaml", heldOut: true},
		{name: "resnet18", title: "ResNet-18", data: "splits/cifar-small", file: "bench/quality/resnet18.yaml", heldOut: true},
	}}
}

// nightSize returns the suite of one-line jobs that take hours on one machine of 16 cores, and are only simulated.
func nightSize() size {
	return size{name: "night", cores: 16, simulated: []int{planned, 32}, tasks: []task{
		{name: "bert", title: "BERT-base", data: "splits/long-texts", file: "bench/quality/bert.yaml"},
		{name: "resnet50", title: "ResNet-50", data: "splits/photos", file: "bench/quality/resnet50.yaml", standsFor: 100_000.0 / photoNames},
		{name: "chats", title: "LoRA, 1.1 billion parameters", data: "splits/chats", file: "bench/quality/chats.yaml"},
	}}
}

func sizes() []size {
	return []size{
		{name: "small", cores: 2, slowLatency: time.Millisecond, set: recorded, tasks: []task{
			{name: "resnet", title: "ResNet, 6 layers", data: "fashion-mnist", file: "bench/quality/small-resnet.yaml"},
			{name: "gpt", title: "GPT, 2 blocks", data: "tinyshakespeare", file: "bench/quality/small-gpt.yaml", set: tunedAdam},
			{name: "lora", title: "SmolLM2-135M, LoRA, 16 tokens", data: "tinyshakespeare", file: "bench/quality/lora.yaml", set: "data.length=16 data.train.take=20000 data.test.fraction=0.2"},
			{name: "gru", title: "GRU, 64 units", data: "tinyshakespeare", file: "examples/shakespeare-gru/job.yaml", set: "model[0].embedding=32 model[1].gru=64 data.length=32 epochs=2 global_batch=32 lanes=1 " +
				"optimizer=adam optimizer.adam.lr=0.005 optimizer.adam.clip_norm=1 schedule=cosine schedule.cosine.warmup=50", heldOut: true},
			{name: "cnn", title: "CNN, 8 and 16 filters", data: "fashion-mnist", file: "examples/fashion-mnist/job.yaml",
				set: "model[0].conv2d.filters=8 model[3].conv2d.filters=16 model[8].dense.units=32 optimizer.adam.lr=0.003 epochs=2 lanes=1 workers=null", heldOut: true},
		}},
		{name: "full", cores: 8, lanes: 16, slowLatency: 25 * time.Millisecond, set: recorded, tasks: []task{
			{name: "gpt", title: "GPT, 4 blocks", data: "tinyshakespeare", file: "examples/shakespeare-gpt/job.yaml", set: "epochs=5 optimizer=adamw optimizer.adamw.lr=0.003 " +
				"optimizer.adamw.weight_decay=0.1 optimizer.adamw.clip_norm=1 schedule=cosine schedule.cosine.warmup=100 schedule.cosine.end=0.1 " + tunedAdam},
			{name: "resnet", title: "ResNet, 7 layers", data: "fashion-mnist", file: "examples/fashion-resnet/job.yaml", set: "epochs=4"},
			{name: "lora", title: "SmolLM2-135M, LoRA", data: "tinyshakespeare", file: "bench/quality/lora.yaml"},
		}},
		{name: "long", cores: 8, lanes: 16, slowLatency: 25 * time.Millisecond, set: recorded, tasks: []task{
			{name: "gpt", title: "long GPT", data: "gcide", file: "bench/quality/long-gpt.yaml", heldOut: true},
			{name: "lora", title: "long LoRA", data: "gcide", file: "bench/quality/long-lora.yaml", heldOut: true},
		}},
	}
}

// target describes the cluster for which a job is planned.
type target struct {
	machines int // machines is 0 if the job is not to be scaled at all.
	// muon allows the planner to switch the optimizer to Muon. It may always adjust the job's other settings.
	muon bool
	// slow selects the slow links between sites, instead of a local network.
	slow bool
	rate float64 // rate is the bandwidth of the local network in bits per second. 0 means linkRate.
}

// link returns the bandwidth and latency of the target cluster's network. The latency of slow links depends on the
// suite s.
func (t target) link(s size) cost.Link {
	if t.slow {
		return cost.Link{BitsPerSecond: slowRate, Latency: s.slowLatency}
	}
	return cost.Link{BitsPerSecond: cmp.Or(t.rate, linkRate), Latency: job.DefaultLatency}
}

// plan resolves the task into a job for the target cluster. Jobs in the small and full suites are forced to float32,
// and the others keep their default precision.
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
	// Remove the precision field again, since a resolved job defaults to float32. Results are looked up by the hash of
	// the job's text, so the field would change their keys.
	if err == nil && float32Only {
		j.Spec, err = j.Spec.With(job.Setting{Path: "precision"})
	}
	return j, err
}

// settings returns a short description of a job's hyperparameters, for the result tables.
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

// cluster returns the number of machines that a planned job uses, for the result tables. For slow links, it adds their
// bandwidth and latency.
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
