package coordinator

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// snapshot makes the node save its state and shorten its log as much as it ever does.
func (g *group) snapshot(id string) {
	g.t.Helper()
	r := g.nodes[id].c.raft
	conf := r.ReloadableConfig()
	conf.TrailingLogs = 1
	if err := errors.Join(r.ReloadConfig(conf), r.Snapshot().Error()); err != nil {
		g.t.Fatal(err)
	}
}

// spoil overwrites the newest snapshot of a stopped node.
func (g *group) spoil(id string) {
	g.t.Helper()
	files, err := filepath.Glob(filepath.Join(g.dirs[id], "snapshots", "*", "state.bin"))
	if err != nil || len(files) == 0 {
		g.t.Fatalf("no snapshots: %v", err)
	}
	newest := files[0]
	for _, f := range files {
		if filepath.Dir(f) > filepath.Dir(newest) { // TERM-INDEX-TIME, of the same length here
			newest = f
		}
	}
	if err := os.WriteFile(newest, []byte("{}"), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

// A damaged snapshot costs nothing: the older one and the log still have the whole state. Before
// there is an older one, the log alone has it.
func TestDamagedSnapshot(t *testing.T) { synctest.Test(t, testDamagedSnapshot) }

func testDamagedSnapshot(t *testing.T) {
	g := newGroup(t, 1)
	want := 0
	for range 4 {
		for range 3 {
			g.submit("c1", "a")
			want++
		}
		g.snapshot("c1")
		g.submit("c1", "a")
		want++
		g.stop("c1")
		g.spoil("c1")
		g.start("c1", nil)
		g.leader()
		if got := len(g.nodes["c1"].c.fsm.Recent()); got != want {
			t.Errorf("%d jobs are left of %d", got, want)
		}
		g.snapshot("c1") // an intact one for the next round
	}
	first, err := g.nodes["c1"].c.raft.Log().FirstIndex()
	if err != nil || first < 10 {
		t.Errorf("the log is never shortened: it begins at %d, %v", first, err)
	}
}

// If no snapshot reaches the log, the operator learns what to do.
func TestAllSnapshotsDamaged(t *testing.T) { synctest.Test(t, testAllSnapshotsDamaged) }

func testAllSnapshotsDamaged(t *testing.T) {
	g := newGroup(t, 1)
	for range 3 {
		g.submit("c1", "a")
		g.snapshot("c1")
	}
	g.stop("c1")
	if err := os.RemoveAll(filepath.Join(g.dirs["c1"], "snapshots")); err != nil {
		t.Fatal(err)
	}
	err := Run(g.ctx(), Config{ID: "c1", Listen: "127.0.0.1:0", Peers: g.peers, DataDir: g.dirs["c1"], noSync: true})
	if err == nil || !strings.Contains(err.Error(), "is missing after the newest intact snapshot") || !strings.Contains(err.Error(), "from a backup") {
		t.Errorf("got %v", err)
	}
}
