package disk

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

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// open returns a disk that lasts as long as the test.
func open(t *testing.T, c Config) *Disk {
	t.Helper()
	c.ID, c.Log, c.Outbox = "w1", zap.NewNop(), session.NewOutbox()
	d, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// trained gives a worker a checkpoint and the reports of a job, perhaps its model, and then releases it.
func trained(t *testing.T, d *Disk, job, phase string, finished bool) {
	t.Helper()
	done := d.Train(job)
	entry, err := d.Save(job, 1, &checkpoint.State{}, func() {})
	if err != nil {
		t.Fatal(err)
	}
	d.conf.Outbox.Fact(job, factSaved, savedMessage(job, entry, false))
	d.Stores.warning.Raise(job, "no room")
	if path, _ := d.modelPath(job); finished {
		d.keepModel(job, path, 1, func(to io.Writer) error {
			_, err := to.Write([]byte{1})
			return err
		})
	}
	done()
	d.Released(&pb.Release{JobId: job, Ended: phase == "succeeded" || phase == "failed" || phase == "cancelled", Succeeded: phase == "succeeded"})
	d.tidy()
	d.budget.Trim()
	time.Sleep(time.Minute)
}

func heldJobs(d *Disk) (jobs []string) {
	for _, h := range d.Held() {
		jobs = append(jobs, h.JobId)
	}
	return slices.Sorted(slices.Values(jobs))
}

// Neither files nor memory nor messages grow with the number of jobs, however these end.
func TestJobsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		d := open(t, Config{DataDir: root})
		trained(t, d, "first", "waiting", false)
		for i := range 2 * maxJobs {
			trained(t, d, fmt.Sprint("job-", i), []string{"succeeded", "failed", "cancelled", "succeeded"}[i%4], i%4 == 0)
		}
		files, _ := filepath.Glob(filepath.Join(root, "*", "job-*"))
		facts := 0
		for d.conf.Outbox.Begin(); d.conf.Outbox.Next() != nil; {
			facts++
		}
		warnings := 0
		for i := range 2 * maxJobs {
			if d.Stores.warning.Withdraw(fmt.Sprint("job-", i)); d.conf.Outbox.Next() != nil {
				warnings++
			}
		}
		if n := len(d.jobs); n != maxJobs || len(files) > 2*n || facts > 2*n || warnings > n {
			t.Errorf("%d jobs, %d files, %d facts and %d warnings", n, len(files), facts, warnings)
		}
		if !slices.Contains(heldJobs(d), "first") {
			t.Error("the checkpoint of a waiting job went before those of ended jobs")
		}
	})
}

func TestOrderOfEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Config{DataDir: t.TempDir()})
		trained(t, d, "undelivered", "waiting", true)
		trained(t, d, "waiting", "waiting", false)
		trained(t, d, "failed", "failed", false)
		trained(t, d, "replicated", "waiting", false)
		if err := d.confirmed(unconfirmedFile{job: "replicated", file: d.jobs["replicated"].newest}); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			limit int64
			left  []string
		}{
			{d.entryOf("waiting").Bytes + d.entryOf("failed").Bytes, []string{"failed", "undelivered", "waiting"}},
			{d.entryOf("waiting").Bytes, []string{"undelivered", "waiting"}},
			{1, []string{"undelivered"}},
		} {
			d.budget.Limit = step.limit
			d.budget.Trim()
			if left := heldJobs(d); !slices.Equal(left, step.left) {
				t.Errorf("within %d bytes: %v, want %v", step.limit, left, step.left)
			}
		}
	})
}

// The budget counts the shared data cache, but leaves there what another process may be using. Checkpoints
// in a folder of the user are no cache.
func TestOtherFolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Config{DataDir: t.TempDir(), DataCache: t.TempDir(), CheckpointDir: t.TempDir(), CacheSize: 1}
		for name, age := range map[string]time.Duration{"old.shard": 2 * time.Hour, "recent.shard": time.Minute, "notes.txt": 2 * time.Hour} {
			path := filepath.Join(c.DataCache, name)
			if err := os.WriteFile(path, make([]byte, 10), 0o600); err != nil || os.Chtimes(path, time.Time{}, time.Now().Add(-age)) != nil {
				t.Fatal(err)
			}
		}
		d := open(t, c)
		trained(t, d, "job", "succeeded", true)
		left, _ := filepath.Glob(filepath.Join(c.DataCache, "*"))
		if !slices.Equal(left, []string{filepath.Join(c.DataCache, "notes.txt"), filepath.Join(c.DataCache, "recent.shard")}) {
			t.Errorf("left in the data cache: %v", left)
		}
		if saved, _ := checkpoint.List(c.CheckpointDir, "job"); len(saved) != 1 {
			t.Errorf("checkpoints in the user's folder: %v", saved)
		}
		if used, limit := d.budget.Usage(); used != 10 || limit != 1 {
			t.Errorf("%d of %d bytes are used", used, limit)
		}
	})
}
