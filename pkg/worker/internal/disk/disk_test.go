package disk

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestDirectoryIsLocked(t *testing.T) {
	root := t.TempDir()
	first, err := Open(Config{DataDir: root, ID: "w1", Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(Config{DataDir: root, ID: "w2", Log: zap.NewNop()})
	for _, want := range []string{"--data-dir " + root, "in use by worker w1", "its own directory"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a second worker in the directory: error %v, want %q", err, want)
		}
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := Open(Config{DataDir: root, ID: "w2", Log: zap.NewNop()})
	if err != nil {
		t.Fatalf("after the first worker has ended: %v", err)
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
}

// A worker deletes the files of one job, and nothing else.
func TestFilesOfDeletedJobs(t *testing.T) {
	root := t.TempDir()
	d := open(t, Config{DataDir: root})
	for _, job := range []string{"toy-1", "toy-10"} {
		if _, err := d.Save(job, 1, &checkpoint.State{}, func() {}); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, "models", job+".safetensors"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, job := range []string{"toy-1", "..", "", "../models"} {
		d.Remove(job)
	}
	if held := d.Held(); len(held) != 1 || held[0].JobId != "toy-10" {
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
	d, err := Open(Config{DataDir: root, ID: "w1", Log: zap.New(core)})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	held := d.Held()
	if len(held) != 1 || held[0].JobId != "toy-1" || held[0].Cursor.Step != 1 {
		t.Errorf("held %v, want toy-1 at step 1", held)
	}
	if logged.FilterMessageSnippet("skipped a checkpoint").Len() != 1 {
		t.Errorf("logged %v, want that one checkpoint was skipped", logged.All())
	}
}

// A worker reports nothing more about a deleted job.
func TestRemoveForgetsReports(t *testing.T) {
	d := open(t, Config{DataDir: t.TempDir()})
	for _, job := range []string{"deleted", "kept"} {
		d.conf.Outbox.Fact(job, factSaved, savedMessage(job, checkpoint.Entry{}, false))
	}
	d.Remove("deleted")
	d.conf.Outbox.Begin()
	if m := d.conf.Outbox.Next(); m.GetCheckpointSaved().GetJobId() != "kept" || d.conf.Outbox.Next() != nil {
		t.Errorf("the first report is %v, want only that of the other job", m)
	}
}

func TestDeletedCheckpointIsSavedAgainAndNotOffered(t *testing.T) {
	d := open(t, Config{DataDir: t.TempDir()})
	out := d.conf.Outbox
	s := NewSaver("j", func(s *checkpoint.State, written func()) (checkpoint.Entry, error) { return d.Save("j", 1, s, written) }, out, d.conf.Log)
	defer s.Close()
	for range 2 {
		err := s.Start(t.Context(), checkpoint.Cursor{}, func() (*checkpoint.State, error) { return &checkpoint.State{}, nil })
		if err = errors.Join(err, s.Wait(t.Context())); err != nil || len(d.Held()) != 1 {
			t.Fatalf("holds %v after saving: %v", d.Held(), err)
		}
		if err := os.RemoveAll(d.checkpoints()); err != nil {
			t.Fatal(err)
		}
		d.HandOver(&pb.Release{JobId: "j"})
		out.Begin()
		if m := out.Next(); m.GetRingBroken() == nil || len(d.Held()) != 0 {
			t.Errorf("holds %v after the deletion, and reports %v", d.Held(), m)
		}
	}
}

func TestWatchNoticesEachDeletionOnce(t *testing.T) {
	d := open(t, Config{DataDir: t.TempDir()})
	for _, folder := range []string{"sent", "shards"} {
		deleted := d.Watch()
		if before, err := deleted(), os.RemoveAll(d.path(folder)); err != nil || before || !deleted() {
			t.Errorf("%s: %t before its deletion, and %t after it: %v", folder, before, deleted(), err)
		}
	}
}
