package coordinator

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	backups "github.com/lockstep-ml/lockstep/internal/workflow/backup"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func (g *group) backupClient() *client.Client {
	c, err := client.New(client.Config{Coordinators: []string{g.peers[g.leader()]}, Security: client.Security{Dialer: g.port}})
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { c.Close() })
	return c
}

// wantBackup saves a backup with models, and checks its error and the number of files in its folder.
func wantBackup(t *testing.T, c *client.Client, path, problem string, files int) {
	t.Helper()
	err := backups.Save(t.Context(), c, io.Discard, path, true)
	if all, _ := os.ReadDir(filepath.Dir(path)); len(all) != files || (err == nil) != (problem == "") || !strings.Contains(fmt.Sprint(err), problem) {
		t.Fatalf("%v, %v; want %d files, %q", all, err, files, problem)
	}
}

func TestBackupOfADamagedStore(t *testing.T) {
	nightly, first := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "backup")
	var j *loraJob
	synctest.Test(t, func(t *testing.T) {
		j = newLoRAJob(newGroup(t, 1))
		j.succeed("c1")
		wantBackup(t, j.client, nightly, "", 1)
		for _, f := range []storedFile{j.base, j.delta} {
			if err := os.WriteFile(filepath.Join(j.dirs["c1"], "sent", "files", f.SHA256), make([]byte, f.Size), 0o600); err != nil {
				t.Fatal(err)
			}
			wantBackup(t, j.client, nightly, "the backup still has it", 1)
			wantBackup(t, j.client, first, "without its frozen base weights", 1)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		j.group = newGroup(t, 1)
		c := j.backupClient()
		if err := backups.Restore(t.Context(), c, io.Discard, first); err == nil || !strings.Contains(err.Error(), "lacks the frozen base weights") {
			t.Errorf("restoring without the base: %v", err)
		}
		j.downloads("the delta", j.delta, func(w io.Writer) error { return c.DownloadWithoutBase(t.Context(), j.id, w) })
		if err := backups.Restore(t.Context(), c, io.Discard, nightly); err != nil {
			t.Error(err)
		}
		j.downloads("the model", j.model, func(w io.Writer) error { return c.Download(t.Context(), j.id, w) })
	})
}

func TestBackupLosesOnlyDeletedModels(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup")
	var j *loraJob
	synctest.Test(t, func(t *testing.T) {
		j = newLoRAJob(newGroup(t, 1))
		j.succeed("c1")
		wantBackup(t, j.client, path, "", 1)
	})
	synctest.Test(t, func(t *testing.T) {
		c := newGroup(t, 1).backupClient() // reinstalled, and not restored yet
		wantBackup(t, c, path, "", 2)
		if err := backups.Restore(t.Context(), c, io.Discard, path+".kept-1"); err != nil {
			t.Fatal(err)
		}
		wantBackup(t, c, path, "", 2)
		if err := backups.Save(t.Context(), c, io.Discard, path, false); err != nil {
			t.Fatal(err)
		}
		wantBackup(t, c, path, "", 3)
		if err := c.Delete(t.Context(), j.id); err != nil {
			t.Fatal(err)
		}
		wantBackup(t, c, path, "", 3)
	})
}

// After a restore, only the newer backup has one of the jobs.
func TestBackupAfterRestoringAnOlderOne(t *testing.T) {
	older, nightly := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "backup")
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		c := g.backupClient()
		if _, err := c.Cancel(t.Context(), g.submit("c1", "first")); err != nil {
			t.Fatal(err)
		}
		wantBackup(t, c, older, "", 1)
		newLoRAJob(g).succeed("c1")
		wantBackup(t, c, nightly, "", 1)
	})
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		c := g.backupClient()
		if err := backups.Restore(t.Context(), c, io.Discard, older); err != nil {
			t.Fatal(err)
		}
		g.submit("c1", "other")
		wantBackup(t, c, nightly, "", 2)
	})
}

// A backup without models is the only record of jobs and revocations.
func TestBackupKeepsWhatTheClusterHasLost(t *testing.T) {
	dir := t.TempDir()
	nightly := func(g *group, when string, files int) {
		err := backups.Save(g.ctx(), g.backupClient(), io.Discard, filepath.Join(dir, "backup"), false)
		if all, _ := os.ReadDir(dir); err != nil || len(all) != files {
			g.t.Fatalf("%s: %v, %v; want %d files", when, all, err, files)
		}
	}
	propose := func(g *group, op cluster.Op) {
		if _, err := g.nodes[g.leader()].c.propose(op); err != nil {
			g.t.Fatal(err)
		}
	}
	revoke := func(g *group) { propose(g, &cluster.Revoke{Name: "anna"}) }
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		nightly(g, "new", 1)
		id := g.submit("c1", "first")
		revoke(g)
		nightly(g, "with a job", 1)
		propose(g, &cluster.Cancel{Job: id})
		propose(g, &cluster.Delete{Job: id})
		revoke(g)
		nightly(g, "after a deletion", 1)
	})
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		nightly(g, "reinstalled", 2)
		nightly(g, "the next night", 2)
		if err := os.Truncate(filepath.Join(dir, "backup"), 20); err != nil {
			t.Fatal(err)
		}
		nightly(g, "damaged", 3)
	})
}

func TestBackupKeepsWhatItDoesNotUnderstand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, intact := newGroup(t, 1).backupClient(), filepath.Join(t.TempDir(), "backup")
		wantBackup(t, c, intact, "", 1)
		damaged, err := os.ReadFile(intact)
		otherJSON, unpacked := backupfile.State{Snapshot: []byte(`{"a":1}`)}.Pack()
		if err != nil || unpacked != nil {
			t.Fatal(err, unpacked)
		}
		clear(damaged[:40])
		for _, old := range [][]byte{damaged, []byte("a,b\n1,2\n"), otherJSON, nil} {
			path := filepath.Join(t.TempDir(), "backup")
			if err := os.WriteFile(path, old, 0o600); err != nil {
				t.Fatal(err)
			}
			wantBackup(t, c, path, "", 1+min(len(old), 1))
			if kept, _ := os.ReadFile(path + ".kept-1"); !bytes.Equal(kept, old) {
				t.Errorf("of %.20q it keeps %.20q", old, kept)
			}
		}
	})
}

func TestRestoreNamesTheJobsThatItCannotAdd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, path := newGroup(t, 1), filepath.Join(t.TempDir(), "backup")
		j := newLoRAJob(g)
		j.succeed("c1")
		g.submit("c1", "other")
		wantBackup(t, j.client, path, "", 1)
		if err := j.client.Delete(t.Context(), j.id); err != nil {
			t.Fatal(err)
		}
		want := "unzip " + path + " models/" + j.id + ".safetensors"
		if err := backups.Restore(t.Context(), j.client, io.Discard, path); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want: %s", err, want)
		}
	})
}
