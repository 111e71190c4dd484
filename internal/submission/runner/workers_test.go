package runner

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestDivideCores(t *testing.T) {
	for name, c := range map[string]struct{ cores, threads, lanes, min, max, paying, want int }{
		"one core":                   {1, 0, 8, 1, 8, 8, 1},
		"a worker per core":          {4, 0, 8, 1, 8, 8, 4},
		"a worker per lane":          {64, 0, 8, 1, 8, 8, 8},
		"no core stays idle":         {6, 0, 8, 1, 8, 8, 2},
		"workers beat threads":       {10, 0, 8, 1, 8, 8, 8},
		"equally many lanes":         {2, 0, 3, 1, 3, 8, 1},
		"a small network":            {8, 0, 8, 1, 8, 2, 2},
		"the job's most":             {8, 0, 8, 1, 1, 8, 1},
		"workers.min does not count": {2, 0, 8, 3, 8, 1, 1},
		"threads are given":          {8, 4, 8, 1, 8, 8, 2},
		"no worker without benefit":  {6, 1, 8, 1, 8, 8, 4},
	} {
		spec := &job.Spec{Lanes: c.lanes, Workers: job.Workers{Min: c.min, Max: c.max}}
		if got := divideCores(spec, smallStep(c.lanes), c.cores, c.threads, func(n, _ int) bool { return n <= c.paying }); got != c.want {
			t.Errorf("%s: %d workers, want %d", name, got, c.want)
		}
	}
}

func TestFastArithmeticHasTwoWorkersOnEveryMachine(t *testing.T) {
	spec := &job.Spec{Lanes: 8, Workers: job.Workers{Min: 1, Max: 8}}
	if got := FastestWorkers(spec, "", 1<<20, nil); got != 2 {
		t.Errorf("%d workers, want 2", got)
	}
}

// setCores sets the default number of threads for a test.
func setCores(t *testing.T, cores int) {
	t.Setenv("GOMAXPROCS", strconv.Itoa(cores))
	before := runtime.GOMAXPROCS(cores)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

func TestLargeStepsShareOneCopyOfTheWeights(t *testing.T) {
	const dir = "../../../examples/digits"
	text, err := os.ReadFile(dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode("job.yaml", text, []string{"model=[{conv2d: 256}, {conv2d: 256}, global_avg_pool, dense]", "global_batch=64"})
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepareSmall(t.Context(), spec, dir, maxSizingBytes)
	if j == nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ cores, threads, want int }{{4, 0, 1}, {16, 0, 1}, {2, 1, 2}} {
		setCores(t, c.cores)
		if got := FastestWorkers(spec, dir, c.threads, j); got != c.want {
			t.Errorf("%+v: %d workers", c, got)
		}
	}
}

func TestLargeStartWeightsGetOneWorker(t *testing.T) {
	setCores(t, 2)
	root := t.TempDir()
	spec, err := job.Decode("job.yaml", []byte("name: a\ndata: {format: text, train: a.txt}\nstart: {weights: start.safetensors}\n"+
		"model: [{embedding: 64}, dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 64\nlanes: 8\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.Create(filepath.Join(root, "start.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	for size, want := range map[int64]int{maxSizingBytes: 2, maxSizingBytes + 1: 1} {
		if err := file.Truncate(size); err != nil {
			t.Fatal(err)
		}
		if got := FastestWorkers(spec, root, 0, nil); got != want {
			t.Errorf("%d bytes: %d workers, want %d", size, got, want)
		}
	}
}

func TestPredictedWorkersAreThoseOfTrain(t *testing.T) {
	setCores(t, 8)
	root := t.TempDir()
	file := filepath.Join(root, "a.txt")
	if err := os.WriteFile(file, bytes.Repeat([]byte("some words\n"), 20000), 0o644); err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode("job.yaml", []byte("name: a\ndata: {format: text, train: a.txt}\nmodel: [{embedding: 64}, {gru: 64}, dense]\n"+
		"loss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 64\nlanes: 8\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepareSmall(t.Context(), spec, root, maxSizingBytes)
	if j == nil {
		t.Fatal(err)
	}
	for _, want := range []int{8, 2} {
		run, f := Target{ChooseWorkers: true, Log: io.Discard}, &jobfile.File{}
		err := run.Size(t.Context(), f, &jobfile.Job{Spec: spec, Root: root})
		if got := PredictWorkers(t.Context(), f, j); err != nil || got != want || run.Local.Workers != want {
			t.Errorf("%d workers are predicted and %d train, want %d: %v", got, run.Local.Workers, want, err)
		}
		if err := os.Truncate(file, maxSizingBytes+1); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWorkersPay(t *testing.T) {
	const dir = "../../../examples/digits"
	text, err := os.ReadFile(dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		set    []string
		memory int64
		want   bool
	}{
		"the demo":        {nil, 1 << 34, true},
		"unknown memory":  {nil, 0, true},
		"little memory":   {nil, 1 << 20, false},
		"short steps":     {[]string{"model=[flatten, {dense: 10}]", "global_batch=256"}, 0, false},
		"many parameters": {[]string{"model=[flatten, {dense: 2000}, {dense: 10}]", "global_batch=32"}, 0, false},
	} {
		spec, err := job.Decode("job.yaml", text, c.set)
		if err != nil {
			t.Fatal(err)
		}
		if j, err := prepareSmall(t.Context(), spec, dir, 1000); j != nil || err != nil {
			t.Fatalf("files above the limit were read: %v", err)
		}
		j, err := prepareSmall(t.Context(), spec, dir, maxSizingBytes)
		if j == nil {
			t.Fatal(err)
		}
		if got := workersPay(j, 2, 1, c.memory); got != c.want {
			t.Errorf("%s: two workers pay: %v, want %v", name, got, c.want)
		}
		if workersPay(j, 2, 1<<10, c.memory) {
			t.Errorf("%s: two workers pay although all their threads wait for the ring", name)
		}
	}
}

func TestIdleWorkersGetNoCores(t *testing.T) {
	setCores(t, 8)
	for _, c := range []struct{ workers, threads, want int }{{8, 0, 4}, {8, 1, 1}, {2, 0, 0}} {
		var run Target
		run.Local.Workers, run.Local.Threads = c.workers, c.threads
		err := run.CountWorkers(&job.Spec{Lanes: 2, Workers: job.Workers{Min: 1, Max: 2}}, "", nil)
		if err != nil || run.Local.Threads != c.want {
			t.Errorf("%+v: %d threads, %v", c, run.Local.Threads, err)
		}
	}
}

func TestLargeStartWeightsDoNotPreventAdvice(t *testing.T) {
	const data = "x,y\n1,2\n2,4\n3,5\n4,9\n"
	const text = `name: module
data: {format: csv, train: data.csv, target: y, columns: {x: number, y: number}}
start: {weights: start.safetensors}
model: [{dense: {units: 500, name: wide}}, dense]
loss: mse
optimizer: sgd
epochs: 1
global_batch: 2
lanes: 1
`
	var weights bytes.Buffer
	if err := safetensors.Write(&weights, []safetensors.Tensor{{Name: "wide.weight", Shape: []int{500, 1}, F32: make([]float32, 500)}}, nil); err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	for name, content := range map[string][]byte{"data.csv": []byte(data), "start.safetensors": weights.Bytes()} {
		if err := os.WriteFile(filepath.Join(root, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	spec, err := job.Decode("job.yaml", []byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}

	for limit, want := range map[int]bool{len(data): true, len(data) - 1: false} {
		if j, err := resolveSmall(t.Context(), &jobfile.Job{Spec: spec, Root: root}, int64(limit)); err != nil || (j != nil) != want {
			t.Errorf("a limit of %d bytes: resolved %t, %v", limit, j != nil, err)
		}
	}
}
