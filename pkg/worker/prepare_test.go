package worker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// startAssignment returns realAssignment for a job that starts from a file with this bias.
// sum is the checksum that the job expects.
func startAssignment(t *testing.T, bias float32, sum string) *pb.Assignment {
	t.Helper()
	a := realAssignment(t)
	f, err := os.Create(filepath.Join(a.DataRoot, "w.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := safetensors.Write(f, []safetensors.Tensor{{Name: "3.bias", Shape: []int{2}, F32: []float32{bias, bias}}}, nil); err != nil {
		t.Fatal(err)
	}
	a.SpecYaml = append(a.SpecYaml, "start: {weights: w.safetensors, sha256: "+sum+"}\n"...)
	return a
}

// newWorker returns a worker with the parts that prepare needs.
func newWorker(t *testing.T) *worker {
	t.Helper()
	w := &worker{config: Config{DataDir: t.TempDir(), ID: "w0", Threads: 1, Log: zap.NewNop()}, outbox: session.NewOutbox()}
	if err := w.openDisk(); err != nil {
		t.Fatal(err)
	}
	d := w.disk
	t.Cleanup(func() { _ = d.Close() })
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(engine.Close)
	w.engine = engine
	return w
}

// A worker starts from the weights of the job's file. If its file has another checksum, it
// returns an error that concerns only this worker.
func TestPrepareStartsFromWeights(t *testing.T) {
	w := newWorker(t)
	const sum = "27f584c3ea3aac8efb39e5565953aecb5793b86d990ba72ca38258117e781e2a"
	ready, err := w.prepare(t.Context(), startAssignment(t, 3, sum))
	if err != nil {
		t.Fatal(err)
	}
	defer ready.close()
	l, err := ready.newLearner([]int{0, 1, 2}, nil)
	if err != nil {
		t.Fatal(err)
	}
	l.Init()
	for _, p := range l.ParamTensors() {
		if p.Name == "3.bias" && (p.F32[0] != 3 || p.F32[1] != 3) {
			t.Errorf("%s starts with %v", p.Name, p.F32)
		}
	}
	other, err := w.prepare(t.Context(), startAssignment(t, 4, sum))
	if err != nil {
		t.Fatal(err)
	}
	defer other.close()
	_, err = other.newLearner([]int{0, 1, 2}, nil)
	var mine *localError
	if !errors.As(err, &mine) || !strings.Contains(err.Error(), "start.sha256: w.safetensors has the checksum") {
		t.Errorf("another file: %v", err)
	}
}

// If only the coordinators have the files of a job, the error says how to bring them here.
func TestPrepareWithoutFiles(t *testing.T) {
	w := newWorker(t)
	a := realAssignment(t)
	w.config.DataRoots = []string{t.TempDir()}
	_, forbidden := w.prepare(t.Context(), a)
	w.config.DataRoots = nil
	a.DataRoot = t.TempDir()
	_, absent := w.prepare(t.Context(), a)
	for _, err := range []error{forbidden, absent} {
		if err == nil || !strings.Contains(err.Error(), "`lockstep submit --upload always`") {
			t.Error(err)
		}
	}
}

// The preparation of a job removes cached tables of other jobs beyond the limit.
func TestPrepareTidiesTheCache(t *testing.T) {
	w := newWorker(t)
	old := filepath.Join(w.disk.DataCache(0), "old-0.table")
	used := time.Now().Add(-2 * time.Hour)
	if err := errors.Join(os.WriteFile(old, nil, 0o644), os.Truncate(old, datacache.Limit+1), os.Chtimes(old, used, used)); err != nil {
		t.Skip(err) // this file system has no sparse files
	}
	ready, err := w.prepare(t.Context(), realAssignment(t))
	if err != nil {
		t.Fatal(err)
	}
	defer ready.close()
	if _, err := os.Stat(old); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the old table: %v", err)
	}
}

// A worker that is short of memory computes fewer lanes at once, with the same result.
func TestShortMemoryChangesNoBit(t *testing.T) {
	train := func(short bool) (state []nn.Tensor, atOnce bool) {
		w, a, lanes := newWorker(t), realAssignment(t), []int{0, 1, 2}
		if short {
			j, err := w.fit(a, &files{root: a.DataRoot})
			if err != nil {
				t.Fatal(err)
			}
			w.memory.limit = int64(j.Memory(len(lanes))) - 1
		}
		ready, err := w.prepare(t.Context(), a)
		if err != nil {
			t.Fatal(err)
		}
		defer ready.close()
		l, err := ready.newLearner(lanes, nil)
		b, batchErr := ready.batch(lanes, position{})
		if err := errors.Join(err, batchErr); err != nil {
			t.Fatal(err)
		}
		tr := l.(*nn.Trainer)
		tr.Init()
		for range 4 {
			err := tr.Gradient(b, nil)
			if _, commitErr := tr.Commit(); errors.Join(err, commitErr) != nil {
				t.Fatal(err, commitErr)
			}
		}
		_, err = tr.Predict(b, b.Len())
		return tr.State(), err == nil
	}
	want, atOnce := train(false)
	got, shortAtOnce := train(true)
	if !atOnce || shortAtOnce {
		t.Errorf("all lanes at once: %t with enough memory, %t without", atOnce, shortAtOnce)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("state (-enough +short):\n%s", diff)
	}
}

// A job that does not fit into the memory of this worker may still fit into that of others.
func TestPrepareChecksTheMemory(t *testing.T) {
	w := newWorker(t)
	w.memory.limit = 100
	ready, err := w.prepare(t.Context(), realAssignment(t))
	if err != nil {
		t.Fatal(err)
	}
	defer ready.close()
	var mine *localError
	if _, err := ready.newLearner([]int{0}, nil); !errors.As(err, &mine) || !strings.Contains(err.Error(), "GB of memory for this worker's 1 lanes") {
		t.Errorf("got %v, want an error of this worker only", err)
	}
}

// The buffers of the threads count towards the limit.
func TestPrepareCountsThreads(t *testing.T) {
	w, a := newWorker(t), realAssignment(t)
	j, err := w.fit(a, &files{root: a.DataRoot})
	if err != nil {
		t.Fatal(err)
	}
	w.memory.limit = int64(j.Memory(1)) + 1
	ready, err := w.prepare(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	defer ready.close()
	if _, err := ready.newLearner([]int{0}, nil); err != nil {
		t.Errorf("one thread: %v", err)
	}
	w.config.Threads = 8
	if _, err := ready.newLearner([]int{0}, nil); err == nil || !strings.Contains(err.Error(), "fewer --threads") {
		t.Errorf("eight threads: got %v, want advice to use fewer", err)
	}
}
