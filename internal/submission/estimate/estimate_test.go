package estimate

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

var sixteenCores = Machine{Speed: 60e9, Threads: 16, Cores: 16, Memory: 64 << 30}

func TestLimit(t *testing.T) {
	// A step takes 32 s on one machine, and 1 s on 32.
	base := cost.Job{Lanes: 32, Steps: 10, Forward: 8e12, Backward: 16e12, Bytes: 1e6}
	for _, c := range []struct {
		limit   string
		workers int
		change  func(*job.Spec, *cost.Job)
	}{
		{"", 32, func(*job.Spec, *cost.Job) {}},
		{"lanes", 8, func(s *job.Spec, c *cost.Job) { c.Lanes, s.Workers.Max = 8, 8 }},
		{"lanes", 20, func(s *job.Spec, c *cost.Job) { c.Lanes, s.Workers.Max = 40, 40 }},
		{"shared_prefix", 1, func(_ *job.Spec, c *cost.Job) { c.Prefix = cost.Prefix{Forward: 7e12, Backward: 14e12, Bytes: 20e9} }},
		{"workers.max", 4, func(s *job.Spec, _ *cost.Job) { s.Workers.Max = 4 }},
		{"global_batch", 8, func(s *job.Spec, c *cost.Job) { c.Lanes, s.Workers.Max, s.GlobalBatch = 8, 8, 8 }},
		{"global_batch", 32, func(_ *job.Spec, c *cost.Job) { c.Update = 2e12 }},
		{"global_batch", 32, func(_ *job.Spec, c *cost.Job) { c.Exchanges = 500 }},
		{"lanes", 12, func(_ *job.Spec, c *cost.Job) { c.LongestLane = 3 }},
		{"gradients", 32, func(_ *job.Spec, c *cost.Job) { c.Bytes = 150e6 }},
		{"global_batch", 1, func(s *job.Spec, c *cost.Job) { c.Bytes, s.Net.Loss.Kind = 20e9, "contrastive" }},
		{"local_steps", 32, func(s *job.Spec, c *cost.Job) { c.Bytes, s.Net.GradientBits = 200e6, 8 }},
		{"local_steps", 1, func(_ *job.Spec, c *cost.Job) { c.Bytes = 20e9 }},
		{"global_batch", 1, func(s *job.Spec, c *cost.Job) { // its quality with LoRA or local steps is not measured
			c.Bytes, s.Pretrained = 20e9, []job.Pretrained{{Options: pretrained.Options{Mode: pretrained.Full}}}
		}},
		{"mode", 1, func(s *job.Spec, c *cost.Job) {
			s.Data.Format = "language"
			c.Bytes, s.Pretrained = 20e9, []job.Pretrained{{Options: pretrained.Options{Mode: pretrained.Full}}}
		}},
		{"", 0, func(_ *job.Spec, c *cost.Job) { c.Memory.ByLanes = []cost.LaneMemory{{Lanes: 32, Bytes: 1e12}} }},
	} {
		spec, costs := &job.Spec{Exact: true, GlobalBatch: 256, Workers: job.Workers{Min: 1, Max: 32}}, base
		c.change(spec, &costs)
		if e := sixteenCores.cluster(spec, costs, 32, Links()[0]); e.Limit != c.limit || e.Workers != c.workers || (e.Advice == "") != (c.limit == "") {
			t.Errorf("want %d workers and the limit %q, got %+v", c.workers, c.limit, e)
		}
	}
}

func TestPlannedJobsAreAdvisedToPlanAnew(t *testing.T) {
	spec := &job.Spec{Exact: true, GlobalBatch: 256, Workers: job.Workers{Min: 1, Max: 8}, Scale: &job.Scale{Machines: 8, BitsPerSecond: 1e9}}
	e := sixteenCores.cluster(spec, cost.Job{Lanes: 8, Steps: 10, Forward: 8e12, Backward: 16e12, Bytes: 1e6}, 32, Links()[0])
	if e.Limit != "lanes" || !strings.Contains(e.Advice, "made for --machines 8 --network 1Gbit") {
		t.Errorf("%+v", e)
	}
}

func TestWorkersShareTheCores(t *testing.T) {
	m := Machine{Speed: 10, Threads: 16, Cores: 9} // hyper-threads
	for workers, want := range map[int]cost.Worker{1: {Speed: 10, Threads: 9}, 2: {Speed: 9, Threads: 5}, 18: {Speed: 5, Threads: 1}} {
		if got := m.Worker(workers); got != want {
			t.Errorf("one of %d workers: %+v, want %+v", workers, got, want)
		}
	}
}

func digits(t *testing.T, set ...string) *prepare.Job {
	t.Helper()
	const dir = "../../../examples/digits"
	text, err := os.ReadFile(dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode("job.yaml", text, set)
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepare.Outline(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestStepsAreTimed(t *testing.T) {
	tier.Compute(t)
	for name, set := range map[string][]string{
		"a sample of the data": nil,
		"all data":             {"data.train.take=500"},
		"local steps":          {"data.train.take=500", "local_steps=2"},
		"batch_norm":           {"data.train.take=500", "model=[{conv2d: 4}, batch_norm, flatten, dense]"},
		"cached features":      {"data.train.take=500", "augment=null", "model=[flatten, {dense: {units: 256, lr_factor: 0}}, dense]"},
	} {
		f, err := timeSteps(t.Context(), digits(t, set...), sixteenCores)
		if err != nil || f.gradient == 1 || f.evaluation == 1 || (f.cached != 1) != (name == "cached features") {
			t.Errorf("%s: factors %+v, %v", name, f, err)
		}
	}
}

// In a running text, take counts characters.
func TestSampleOfALargeTextHasAWholeBatch(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/input.txt", []byte(strings.Repeat("a few words\n", 100_000)), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, data := range []string{"length: 128, stride: 100", "length: 3000, stride: 128"} {
		spec, err := job.Decode("job.yaml", []byte("{data: {format: text, train: input.txt, "+data+"}, model: [{embedding: 4}, dense], "+
			"name: text, loss: cross_entropy, optimizer: sgd, epochs: 1, global_batch: 64, lanes: 1}"), nil)
		if err != nil {
			t.Fatal(err)
		}
		j, err := prepare.Outline(t.Context(), spec, dir)
		if err != nil {
			t.Fatal(err)
		}
		set, sampler, err := OpenSample(t.Context(), j)
		if err != nil {
			t.Fatal(err)
		}
		b, err := set.BatchReader(sampler).Read([]int{0}, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		if sample, all := set.Manifest().Records, j.Train.Manifest.Records; b.Len() != 64 || 4*sample > all {
			t.Errorf("%s: the batch has %d records, and the sample %d of %d", data, b.Len(), sample, all)
		}
		if err := set.Close(); err != nil {
			t.Error(err)
		}
	}
}

// No tensor of a network of two billion parameters is allocated.
func TestLargeNetworksAreCounted(t *testing.T) {
	j := digits(t, "model=[flatten, {dense: 45000}, {dense: 45000}, dense]")
	if _, err := timeSteps(t.Context(), j, sixteenCores); !errors.Is(err, errTooLarge) {
		t.Fatalf("timing gives %v", err)
	}
	if r, err := Duration(t.Context(), j, oneWorker); err != nil || r.Timed || r.Unplanned != nil || len(r.Estimates) != 5 {
		t.Errorf("%+v, %v", r, err)
	}
}

func oneWorker(*prepare.Job) int { return 1 }

// Hashing a large model takes long, so the unplanned job must not read the weights again. The test detects a second
// pass by changing a weight after the first one, which would make the checksum differ.
func TestUnplannedJobDoesNotHashTheWeightsAgain(t *testing.T) {
	root := hubtest.Folder(t, "bert")
	if err := os.WriteFile(filepath.Join(root, "texts.csv"), []byte(hubtest.Texts(4000)), 0o600); err != nil {
		t.Fatal(err)
	}
	const text = "name: texts\nmodel: ./\nscale: {machines: 4, cores: 1, network: 100Gbit, latency: 1us}\n" +
		"data: {format: csv, train: texts.csv, target: category, columns: {text: text, other: ignore, score: ignore, category: category}}\n"
	spec, err := job.Decode("job.yaml", []byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	planned, err := prepare.Outline(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(root, "model.safetensors")
	weights, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	weights[len(weights)-4] ^= 1
	if err := os.WriteFile(path, weights, 0o600); err != nil {
		t.Fatal(err)
	}
	if unplanned, err := planned.Unplanned(); err != nil || unplanned == nil {
		t.Errorf("no unplanned job for the plan %q: %v", planned.ScaleNote(), err)
	}
}

// The job to which a plan is compared costs the same as the job whose file has no scale section.
func TestPlanIsComparedWithTheUnplannedJob(t *testing.T) {
	tier.Compute(t)
	planned := digits(t, "epochs=200", "scale={machines: 8, cores: 1, adjust: [global_batch, lanes, lr, warmup, epochs, optimizer]}")
	unplanned, err := planned.Unplanned()
	if err != nil || unplanned == nil {
		t.Fatalf("no unplanned job: %v", err)
	}
	got, want := unplanned.Cost(), digits(t, "epochs=200").Cost()
	if !reflect.DeepEqual(got, want) || got.Steps == planned.Cost().Steps {
		t.Errorf("the unplanned job costs %+v, want %+v", got, want)
	}

	r, err := Duration(t.Context(), planned, oneWorker)
	if err != nil || r.Unplanned == nil || r.Unplanned.Seconds <= float64(want.Steps)*r.Unplanned.StepSeconds {
		t.Errorf("%+v, %v", r, err)
	}
}
