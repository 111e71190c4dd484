package offload

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// work returns an item that is a batch by itself.
func work(run func()) Item { return Item{Local: &Local{Run: run, TextBytes: batchCost}} }

// The first item can only finish while the second runs.
func TestRecordsRunInParallelAndCompleteInOrder(t *testing.T) {
	q := NewQueue(t.Context(), 2)
	defer q.Close()
	second, completed := make(chan struct{}), 0
	for i, run := range []func(){func() { <-second }, func() { close(second) }} {
		if err := q.Add(func([]Result) error {
			if completed++; completed != i+1 {
				t.Errorf("record %d was completed as number %d", i+1, completed)
			}
			return nil
		}, work(run)); err != nil {
			t.Fatal(err)
		}
	}
	if err := q.Flush(); err != nil || completed != 2 || !q.Idle() {
		t.Errorf("%d records completed, error %v", completed, err)
	}
}

func TestFirstErrorEndsTheQueue(t *testing.T) {
	for name, run := range map[string]func(){"of a callback": func() {}, "a panic": func() { panic("bug") }} {
		q, added, calls := NewQueue(t.Context(), 2), 0, 0
		for q.Add(func([]Result) error { calls++; return errors.New("bad record") }, work(run)) == nil {
			added++
		}
		if err := q.Flush(); err == nil || calls > 1 || added > 4 {
			t.Errorf("%s: error %v after %d records were queued and %d completed", name, err, added, calls)
		}
		q.Close()
	}
}

func TestRunnerRefusesBadTasks(t *testing.T) {
	setup, _ := setupOf(nil)
	empty, _ := pack([]Item{{}})
	noTokenizer, _ := pack([]Item{{Text: &Text{Tokenizer: 3}}})
	for i, task := range []Task{{}, {Setup: setup, Input: nil}, {Setup: setup, Input: []byte("nonsense")}, {Setup: setup, Input: empty}, {Setup: setup, Input: noTokenizer}} {
		if _, err := new(Runner).Run(t.Context(), task); err == nil {
			t.Errorf("task %d was accepted", i)
		}
	}
}

// dyingPool runs some tasks, and then has no workers.
type dyingPool struct {
	Runner
	left atomic.Int64
}

func (p *dyingPool) Size() int { return largePool * int(min(max(p.left.Load(), 0), 1)) }

func (*dyingPool) Forget() {}

func (p *dyingPool) Run(ctx context.Context, t Task) ([]byte, error) {
	if p.left.Add(-1) < 0 {
		return nil, errors.New("no worker")
	}
	return p.Runner.Run(ctx, t)
}

func TestLargePoolGetsAllTasksWhileItLives(t *testing.T) {
	const tasks = 40
	for _, life := range []int64{1, 9, tasks + 1} {
		pool := new(dyingPool)
		pool.left.Store(life)
		q, right := NewQueue(With(t.Context(), pool), 1), 0
		for i := range (localBatches + tasks) * maxImages {
			image := &Image{File: append([]byte("P5 1 1 255\n"), byte(i)), Resize: imagefile.Resize{Channels: 1, Height: 1, Width: 1}}
			_ = q.Add(func(r []Result) error { // Flush returns the error
				if r[0].Pixels[0] == byte(i) {
					right++
				}
				return nil
			}, Item{Image: image})
		}
		if err := q.Flush(); err != nil || right != (localBatches+tasks)*maxImages || pool.left.Load() > 1 {
			t.Errorf("a pool for %d tasks has %d left; %d images are right, error %v", life, pool.left.Load(), right, err)
		}
		q.Close()
	}
}

func TestSampleThinsOutAndReachesEveryWorker(t *testing.T) {
	for _, workers := range []int{1, 4, 16, 100} {
		var s sample
		s.grow(2 * workers)
		results, checks, checked := 2000*workers, 0, map[int]bool{}
		for i := range results {
			if !s.next() {
				continue
			}
			checks++
			if i < minCheckGap*workers {
				checked[i%workers] = true
			}
		}
		if len(checked) != workers || checks < results/maxCheckGap || checks > results/80 {
			t.Errorf("%d of %d workers were checked early, and %d of %d results", len(checked), workers, checks, results)
		}
	}
}
