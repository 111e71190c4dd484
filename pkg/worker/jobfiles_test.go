package worker

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// storingWorker returns a worker with nothing but its caches.
func storingWorker(t *testing.T, c Config) *worker {
	t.Helper()
	c.ID, c.Log = "w1", zap.NewNop()
	d, err := openDisk(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.close() })
	w := &worker{config: c, disk: d, outbox: session.NewOutbox()}
	if err := w.openStores(); err != nil {
		t.Fatal(err)
	}
	return w
}

// trained gives a worker a checkpoint and the reports of a job, perhaps its model, and then releases it.
func trained(t *testing.T, w *worker, job, phase string, finished bool) {
	t.Helper()
	done := w.disk.train(job)
	entry, err := w.disk.save(&task{job: job, checkpointKeep: 1}, &checkpoint.State{}, func() {})
	if err != nil {
		t.Fatal(err)
	}
	w.outbox.Fact(job, factSaved, savedMessage(job, entry, false))
	w.stores.warning.raise(job, "no room")
	if path, _ := w.disk.modelPath(job); finished {
		w.disk.keepModel(job, path, 1, func(to io.Writer) error {
			_, err := to.Write([]byte{1})
			return err
		})
	}
	done()
	w.released(&pb.Release{JobId: job, Reason: "the job is " + phase})
	w.disk.tidy()
	w.disk.budget.Trim()
	time.Sleep(time.Minute)
}

func heldJobs(d *disk) (jobs []string) {
	for _, h := range d.held() {
		jobs = append(jobs, h.JobId)
	}
	return slices.Sorted(slices.Values(jobs))
}

// Neither files nor memory nor messages grow with the number of jobs, however these end.
func TestJobsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		w := storingWorker(t, Config{DataDir: root})
		trained(t, w, "first", "waiting", false)
		for i := range 2 * maxJobs {
			trained(t, w, fmt.Sprint("job-", i), []string{"succeeded", "failed", "cancelled", "succeeded"}[i%4], i%4 == 0)
		}
		files, _ := filepath.Glob(filepath.Join(root, "*", "job-*"))
		facts := 0
		for w.outbox.Begin(); w.outbox.Next() != nil; {
			facts++
		}
		if n := len(w.disk.jobs); n != maxJobs || len(files) > 2*n || facts > 2*n || len(w.stores.warning.raised) > n {
			t.Errorf("%d jobs, %d files, %d facts and %d warnings", n, len(files), facts, len(w.stores.warning.raised))
		}
		if !slices.Contains(heldJobs(w.disk), "first") {
			t.Error("the checkpoint of a waiting job went before those of ended jobs")
		}
	})
}

func TestOrderOfEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := storingWorker(t, Config{DataDir: t.TempDir()})
		trained(t, w, "undelivered", "waiting", true)
		trained(t, w, "waiting", "waiting", false)
		trained(t, w, "failed", "failed", false)
		trained(t, w, "replicated", "waiting", false)
		if err := w.disk.confirmed(doubtful{job: "replicated", file: w.disk.jobs["replicated"].newest}); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			limit int64
			left  []string
		}{
			{w.disk.stateBytes("waiting") + w.disk.stateBytes("failed"), []string{"failed", "undelivered", "waiting"}},
			{w.disk.stateBytes("waiting"), []string{"undelivered", "waiting"}},
			{1, []string{"undelivered"}},
		} {
			w.disk.budget.Limit = step.limit
			w.disk.budget.Trim()
			if left := heldJobs(w.disk); !slices.Equal(left, step.left) {
				t.Errorf("within %d bytes: %v, want %v", step.limit, left, step.left)
			}
		}
	})
}

// The budget counts the shared data cache, but leaves there what another process may be using. Checkpoints
// in a folder of the user are no cache.
func TestOtherFolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Config{DataDir: t.TempDir(), ImageCache: t.TempDir(), CheckpointDir: t.TempDir(), CacheSize: 1}
		for name, age := range map[string]time.Duration{"old.shard": 2 * time.Hour, "recent.shard": time.Minute, "notes.txt": 2 * time.Hour} {
			path := filepath.Join(c.ImageCache, name)
			if err := os.WriteFile(path, make([]byte, 10), 0o600); err != nil || os.Chtimes(path, time.Time{}, time.Now().Add(-age)) != nil {
				t.Fatal(err)
			}
		}
		w := storingWorker(t, c)
		trained(t, w, "job", "succeeded", true)
		left, _ := filepath.Glob(filepath.Join(c.ImageCache, "*"))
		if !slices.Equal(left, []string{filepath.Join(c.ImageCache, "notes.txt"), filepath.Join(c.ImageCache, "recent.shard")}) {
			t.Errorf("left in the data cache: %v", left)
		}
		if saved, _ := checkpoint.List(c.CheckpointDir, "job"); len(saved) != 1 {
			t.Errorf("checkpoints in the user's folder: %v", saved)
		}
		if used, limit := w.disk.budget.Usage(); used != 10 || limit != 1 {
			t.Errorf("%d of %d bytes are used", used, limit)
		}
	})
}
