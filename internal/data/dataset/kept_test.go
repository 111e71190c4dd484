package dataset

import (
	"context"
	"errors"
	"fmt"
	"image/color"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// keepingWorker is a pool of one worker, which runs the workers' own code in this process.
type keepingWorker struct {
	dir     datacache.Dir
	inputs  chan offload.Numbered
	lastID  atomic.Int64
	waiting sync.Map // maps the ID of a task to the channel for its result
}

// withKeeper returns a context in which a worker keeps shards in the returned directory.
func withKeeper(t *testing.T) (context.Context, datacache.Dir) {
	w := &keepingWorker{dir: datacache.Dir(t.TempDir()), inputs: make(chan offload.Numbered)}
	budget := &cachebudget.Budget{Dir: string(w.dir), Limit: 1 << 30}
	journal := offload.NewJournal(w.dir, budget)
	budget.Files = journal.Cached
	t.Cleanup(journal.Clear)

	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	var once sync.Once
	start := func(setup []byte) {
		once.Do(func() { serving.Go(func() { w.serve(t.Context(), journal, setup) }) })
	}
	return offload.WithKeepers(offload.With(t.Context(), startingPool{w, start}), w), w.dir
}

func (w *keepingWorker) serve(ctx context.Context, journal *offload.Journal, setup []byte) {
	_ = offload.NewHost(child.Config{}, 2, journal).Serve(ctx, setup, w.inputs, func(r offload.Numbered) error { // It ends with ctx.
		result, _ := w.waiting.Load(r.ID)
		result.(chan offload.Numbered) <- r
		return nil
	})
}

func (*keepingWorker) KeeperThreads() int            { return 2 }
func (w *keepingWorker) AreKept(names []string) bool { return w.dir.HasShards(names) }

// startingPool starts its worker with the first task, which carries the setup.
type startingPool struct {
	*keepingWorker
	start func(setup []byte)
}

func (startingPool) Size() int { return 4 }
func (startingPool) Forget()   {}

func (p startingPool) Run(_ context.Context, task offload.Task) ([]byte, error) {
	p.start(task.Setup)
	id, result := p.lastID.Add(1), make(chan offload.Numbered, 1)
	p.waiting.Store(id, result)
	p.inputs <- offload.Numbered{ID: id, Data: task.Input, Piece: task.Piece}
	r := <-result
	if r.Data == nil {
		return nil, errors.New("the task failed")
	}
	return append(r.Data, r.Kept...), nil
}

// photosSample has 400 images of 49 kB, so that shards hold several. Some test images equal training images.
func photosSample(t *testing.T) sample {
	files := map[string][]byte{}
	for i := range 400 {
		files[fmt.Sprintf("all/%d/%03d.png", i%3, i)] = pngOf(t, 2+i%5, 2, plain(color.NRGBA{uint8(i % 200), uint8(i % 5), 9, 255}))
	}
	section := map[string]any{"format": "images", "train": "all", "size": 128, "normalise": true, "test": map[string]any{"fraction": 0.1}}
	return sample{decodeSpec(t, section), folder(t, files)}
}

func TestKeptShardsEqualThoseOfOneMachine(t *testing.T) {
	s := photosSample(t)
	for _, s.spec.Preshuffle = range []Preshuffle{PreshuffleNever, PreshuffleAlways} {
		want := s.inspect(t.Context(), t, Decoding{})
		ctx, worker := withKeeper(t)
		leader := Decoding{Cache: t.TempDir(), Threads: 1}
		if diff := want.diff(s.inspect(ctx, t, leader)); diff != "" {
			t.Errorf("(-one machine +kept):\n%s", diff)
		}
		names := recordstore.Names(want.Manifests.Train)
		if !worker.HasShards(names) || worker.DropDamaged(ctx, names) {
			t.Error("the worker lacks an intact copy of some shard")
		}
		if leader.dir().HasShards(names[:1]) {
			t.Error("the leader has a shard")
		}
		if s.inspect(ctx, t, leader).parsed() {
			t.Error("a second job decodes the images again")
		}

		s := s
		s.spec.Decoding = leader
		if err := RemakeShards(t.Context(), s.spec, s.root, want.Manifests.Train, map[string]bool{names[5]: true}); err != nil {
			t.Error(err)
		}
		if !leader.dir().HasShards(names[5:6]) || leader.dir().HasShards(names[6:7]) {
			t.Error("not exactly the lost shard was made again")
		}
	}
}

func TestChangedImagesAreNotRemade(t *testing.T) {
	s := photosSample(t)
	m := s.inspect(t.Context(), t, Decoding{}).Manifests.Train
	all := map[string]bool{}
	for _, name := range recordstore.Names(m) {
		all[name] = true
	}
	for i := 0; i < 30; i += 3 { // Change several images, because some are held out.
		if err := os.WriteFile(filepath.Join(s.root, fmt.Sprintf("all/0/%03d.png", i)), pngOf(t, 2, 2, plain(color.NRGBA{1, 2, 3, 255})), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := RemakeShards(t.Context(), s.spec, s.root, m, all); err == nil || !strings.Contains(err.Error(), "all has changed") {
		t.Error(err)
	}
}

func TestBrokenImageIsReportedAsWithoutKeepers(t *testing.T) {
	s := photosSample(t)
	for _, name := range []string{"all/0/030.png", "all/0/033.png", "all/2/200.png"} {
		if err := os.WriteFile(filepath.Join(s.root, name), []byte("<html>"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, want := BuildAll(t.Context(), s.spec, s.root)
	ctx, _ := withKeeper(t)
	s.spec.Decoding = Decoding{Cache: t.TempDir(), Threads: 1}
	if _, got := BuildAll(ctx, s.spec, s.root); want == nil || fmt.Sprint(got) != want.Error() {
		t.Errorf("got %v, want %v", got, want)
	}
}
