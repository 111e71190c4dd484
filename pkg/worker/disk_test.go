package worker

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func TestDirectoryIsLocked(t *testing.T) {
	root := t.TempDir()
	first, err := openDisk(Config{DataDir: root, ID: "w1", Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	_, err = openDisk(Config{DataDir: root, ID: "w2", Log: zap.NewNop()})
	for _, want := range []string{"--data-dir " + root, "in use by worker w1", "its own directory"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a second worker in the directory: error %v, want %q", err, want)
		}
	}
	if err := first.close(); err != nil {
		t.Fatal(err)
	}
	again, err := openDisk(Config{DataDir: root, ID: "w2", Log: zap.NewNop()})
	if err != nil {
		t.Fatalf("after the first worker has ended: %v", err)
	}
	if err := again.close(); err != nil {
		t.Error(err)
	}
}

// A worker whose directory is read-only fails at the start, not at the first checkpoint.
func TestReadOnlyDirectory(t *testing.T) {
	if runtime.GOOS == "windows" || os.Getuid() == 0 {
		t.Skip("this user may write everywhere")
	}
	root := t.TempDir()
	d, err := openDisk(Config{DataDir: root, ID: "w1", Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(root, "lock")); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(root, 0o500); err != nil {
		t.Fatal(err)
	}
	if _, err := openDisk(Config{DataDir: root, ID: "w1", Log: zap.NewNop()}); err == nil || !strings.Contains(err.Error(), "--data-dir: ") {
		t.Errorf("error %v, want one of --data-dir", err)
	}
}

// A worker deletes the files of one job, and nothing else.
func TestFilesOfDeletedJobs(t *testing.T) {
	root := t.TempDir()
	d, err := openDisk(Config{DataDir: root, ID: "w1", Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	for _, job := range []string{"toy-1", "toy-10"} {
		if _, err := d.save(&task{job: job, checkpointKeep: 1}, &checkpoint.State{}, func() {}); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, "models", job+".safetensors"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, job := range []string{"toy-1", "..", "", "../models"} {
		d.remove(job)
	}
	if held := d.held(); len(held) != 1 || held[0].JobId != "toy-10" {
		t.Errorf("held %v", held)
	}
	left, err := filepath.Glob(filepath.Join(root, "*", "toy*"))
	if want := []string{filepath.Join(root, "checkpoints/toy-10"), filepath.Join(root, "models/toy-10.safetensors")}; err != nil || !slices.Equal(left, want) {
		t.Errorf("left %v, want %v", left, want)
	}
}

// If a worker's newest checkpoint is damaged, the worker logs that and offers the one before.
func TestDamagedCheckpointAtStart(t *testing.T) {
	root := t.TempDir()
	for step := range 3 {
		entry, err := checkpoint.Save(filepath.Join(root, "checkpoints"), "toy-1", &checkpoint.State{Cursor: checkpoint.Cursor{Step: step}})
		if err != nil {
			t.Fatal(err)
		}
		if step == 2 {
			if err := os.Truncate(entry.Path, entry.Bytes/2); err != nil {
				t.Fatal(err)
			}
		}
	}
	core, logged := observer.New(zap.WarnLevel)
	d, err := openDisk(Config{DataDir: root, ID: "w1", Log: zap.New(core)})
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	held := d.held()
	if len(held) != 1 || held[0].JobId != "toy-1" || held[0].Cursor.Step != 1 {
		t.Errorf("held %v, want toy-1 at step 1", held)
	}
	if logged.FilterMessage("checkpoint skipped").Len() != 1 {
		t.Errorf("logged %v, want that one checkpoint was skipped", logged.All())
	}
}

// A worker that connects lists the state on its disk besides the one in memory, which counts: it is last.
func TestHelloListsBothStates(t *testing.T) {
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	w := &worker{engine: engine, reporter: &reporter{job: "j", at: position{Step: 3}, generation: 1},
		disk: &disk{jobs: map[string]*jobFiles{"j": {newest: checkpoint.Entry{Path: "p", Cursor: checkpoint.Cursor{Step: 2}}}}}}
	held := w.hello().Held
	if len(held) != 2 || held[0].Cursor.Step != 2 || held[0].Generation != 0 || held[1].Cursor.Step != 3 || held[1].Generation != 1 {
		t.Errorf("holds %v", held)
	}
}

// A worker reports nothing more about a deleted job.
func TestRemoveForgetsReports(t *testing.T) {
	d, err := openDisk(Config{DataDir: t.TempDir(), ID: "w1", Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	w := &worker{disk: d, outbox: session.NewOutbox()}
	if err := w.openStores(); err != nil {
		t.Fatal(err)
	}
	for _, job := range []string{"deleted", "kept"} {
		w.outbox.Fact(job, factSaved, savedMessage(job, checkpoint.Entry{}, false))
	}
	w.remove("deleted")
	w.outbox.Begin()
	if m := w.outbox.Next(); m.GetCheckpointSaved().GetJobId() != "kept" || w.outbox.Next() != nil {
		t.Errorf("the first report is %v, want only that of the other job", m)
	}
}
