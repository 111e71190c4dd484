package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/storage/remote/s3test"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// fakeFolder is a folder that refuses everything until a time, and takes a second for each file.
type fakeFolder struct {
	refuses time.Time
	did     []string
}

func (a *fakeFolder) do(what string) error {
	if time.Now().Before(a.refuses) {
		return errors.New("no route to the server")
	}
	a.did = append(a.did, what)
	return nil
}

func (a *fakeFolder) Put(_ context.Context, series, name string, _ *os.File) error {
	time.Sleep(time.Second)
	return a.do("put " + series + "/" + strings.TrimSuffix(name, ".safetensors"))
}

func (a *fakeFolder) Prune(_ context.Context, series string, keep int) error {
	return a.do(fmt.Sprint("prune ", series, " to ", keep))
}

func (a *fakeFolder) Newest(_ context.Context, series, _ string) (string, error) {
	if series == "none" {
		return "", remote.ErrAbsent
	}
	return series, a.do("get " + series)
}

// sent takes the notes and the copied checkpoints out of an outbox.
func sent(out *session.Outbox) (notes []string, copied int) {
	out.Begin()
	for m := out.Next(); m != nil; m = out.Next() {
		if m.GetNote().GetMessage() != "" {
			notes = append(notes, m.GetNote().Message)
		}
		if m.GetCheckpointSaved().GetCopied() {
			copied++
		}
	}
	return notes, copied
}

// Copies that are late or fail hold up nobody: the newest checkpoint is copied, and the job has a
// warning while the server fails.
func TestCopier(t *testing.T) {
	for _, c := range []struct {
		name   string
		outage time.Duration
		want   string
		notes  int
	}{
		{"a slow server gets the newest", 0, "put j/000000-000000001, prune j to 2, put j/000000-000000009, prune j to 2, prune k to 0, prune k.model to 0", 0},
		{"an outage", time.Minute, "put j/000000-000000009, prune j to 2, prune k to 0, prune k.model to 0", 0},
		{"an endless outage", 1000 * time.Hour, "", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				to := &fakeFolder{refuses: time.Now().Add(c.outage)}
				out := session.NewOutbox()
				copies := newCopier(to, "s3://b", out, zap.NewNop())
				ctx, cancel := context.WithCancel(t.Context())
				go copies.run(ctx)
				for step := 1; step < 10; step++ {
					path := filepath.Join(dir, fmt.Sprintf("000000-%09d.safetensors", step))
					if err := os.WriteFile(path, nil, 0o600); err != nil {
						t.Fatal(err)
					}
					copies.Add("j", Upload{Entry: checkpoint.Entry{Path: path, Cursor: checkpoint.Cursor{Step: step}}, Keep: 2})
					synctest.Wait()
				}
				time.Sleep(time.Hour)
				copies.Add("j", Upload{Entry: checkpoint.Entry{Path: filepath.Join(dir, "gone")}, Keep: 2})
				copies.Add("k", Upload{})
				began := time.Now()
				copies.drain()
				if took := time.Since(began); took > drainRetries+time.Second {
					t.Errorf("stopping took %s", took)
				}
				cancel()
				synctest.Wait()
				if got := strings.Join(to.did, ", "); got != c.want {
					t.Errorf("did %s\nwant %s", got, c.want)
				}
				notes, copied := sent(out)
				if len(notes) != c.notes || (copied == 1) != (c.want != "") {
					t.Errorf("reported %q and %d copies", notes, copied)
				}
			})
		})
	}
}

// undeletableFolder is a folder that lets nobody delete.
type undeletableFolder struct{ fakeFolder }

func (*undeletableFolder) Prune(context.Context, string, int) error {
	return errors.New("access denied")
}

// Copies that cannot be deleted hold up no other job, and the log says so.
func TestCopierWithoutRightToDelete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "000000-000000001.safetensors")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		core, logged := observer.New(zap.WarnLevel)
		out := session.NewOutbox()
		copies := newCopier(&undeletableFolder{}, "s3://b", out, zap.New(core))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go copies.run(ctx)
		copies.Add("deleted", Upload{})
		time.Sleep(time.Minute)
		copies.Add("j", Upload{Entry: checkpoint.Entry{Path: path}, Keep: 2})
		time.Sleep(2 * time.Second)
		if _, copied := sent(out); copied != 1 {
			t.Error("a job waits for the deletion of another")
		}
		time.Sleep(time.Hour)
		if n := logged.FilterMessageSnippet("could not delete the copies").Len(); n != maxTries {
			t.Errorf("logged %d failures to delete, want %d", n, maxTries)
		}
	})
}

// A job waits for the server that has its only state, but not for a copy that is not there.
func TestFetchCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := session.NewOutbox()
		copies := &bucket{&fakeFolder{refuses: time.Now().Add(20 * time.Minute)}, "s3://b", out, zap.NewNop()}
		if path, err := copies.fetch(t.Context(), "j", ""); path != "j" || err != nil {
			t.Errorf("after an outage: %q, %v", path, err)
		}
		if notes, _ := sent(out); len(notes) != 1 || !strings.Contains(notes[0], "no route") {
			t.Errorf("notes %q", notes)
		}
		if _, err := copies.fetch(t.Context(), "none", ""); !errors.Is(err, remote.ErrAbsent) {
			t.Errorf("no copy: %v", err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		copies.to.(*fakeFolder).refuses = time.Now().Add(time.Hour)
		if _, err := copies.fetch(short, "j", ""); err == nil {
			t.Error("fetched from a server that fails")
		}
	})
	if _, err := (*bucket)(nil).fetch(t.Context(), "j", ""); err == nil || !strings.Contains(err.Error(), "--copy-checkpoints") {
		t.Errorf("a worker without copies: %v", err)
	}
}

// A folder that cannot be written is reported when the worker starts, not at the first checkpoint.
func TestCopierTries(t *testing.T) {
	s3test.Start(t)
	for address, want := range map[string]int{"s3://sets": 0, "s3://sets/copies": 0, "s3://nobucket/x": 1} {
		core, logged := observer.New(zap.WarnLevel)
		(&bucket{remote.Folder(address), address, session.NewOutbox(), zap.New(core)}).try(t.Context(), "w1")
		if logged.Len() != want {
			t.Errorf("%s: %v", address, logged.All())
		}
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	core, logged := observer.New(zap.WarnLevel)
	(&bucket{remote.Folder("s3://sets"), "s3://sets", session.NewOutbox(), zap.New(core)}).try(t.Context(), "w1")
	if logged.Len() != 1 {
		t.Errorf("with a wrong key: %v", logged.All())
	}
}

func newCopier(to folder, address string, out *session.Outbox, log *zap.Logger) *Replicator {
	return newReplicator((&bucket{to, address, out, log}).send, address, out, log)
}

// Uploads are under way for 3 % of the time, however often a job saves, but a worker that stops does not wait.
func TestReplicationIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps []int
		r := newReplicator(func(_ context.Context, _ string, u Upload) error {
			time.Sleep(time.Second)
			steps = append(steps, u.Entry.Cursor.Step)
			return nil
		}, "", session.NewOutbox(), zap.NewNop())
		go r.run(t.Context())
		r.Throttle("j")
		for step := range 1000 {
			r.Add("j", Upload{Entry: checkpoint.Entry{Cursor: checkpoint.Cursor{Step: step}}, Keep: 1})
			time.Sleep(time.Second)
		}
		began := time.Now()
		r.drain()
		if len(steps) != 31 || steps[30] != 999 || time.Since(began) > 2*time.Second {
			t.Errorf("sent the steps %v, and stopped after %s", steps, time.Since(began))
		}
	})
}

func TestModelWithoutACopyIsReported(t *testing.T) {
	out := session.NewOutbox()
	err := newCopier(&fakeFolder{}, "s3://b", out, zap.NewNop()).Send(t.Context(), modelSeries("j"), Upload{modelOf: "j", Keep: 1})
	out.Begin()
	if note := out.Next().GetNote(); !errors.Is(err, os.ErrNotExist) || note.GetJobId() != "j" || !strings.Contains(note.GetMessage(), "no copy in s3://b") {
		t.Errorf("%v, %v", note, err)
	}
}
