package coordinator

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/intake"
	backups "github.com/lockstep-ml/lockstep/internal/workflow/backup"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func largeText(word string) []byte { return bytes.Repeat([]byte(word), 40_000/len(word)) }

// submitLarge submits a job whose job file, manifest and description are large.
func (g *group) submitLarge(requestID string) string {
	g.nodes[g.leader()].c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
		op, err := fakePrepare(ctx, r)
		op.Spec, op.TrainManifest, op.About = largeText("spec"), largeText("manifest"), largeText("about")
		return op, err
	}
	r, err := g.jobs(g.leader()).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("large"), RequestId: requestID})
	if err != nil {
		g.t.Fatal(err)
	}
	return r.JobId
}

func (g *group) wantSmallState() {
	g.t.Helper()
	if text, err := g.nodes[g.leader()].c.fsm.Clone().Snapshot(); err != nil || len(text) > 10_000 {
		g.t.Errorf("the state has %d bytes: %v", len(text), err)
	}
}

// wantLarge checks that users and a worker get the texts of submitLarge.
func (g *group) wantLarge(id string) {
	g.t.Helper()
	g.wantSmallState()
	at := g.leader()
	list, _ := g.jobs(at).List(g.ctx(), &pb.ListRequest{})
	short, _ := g.jobs(at).List(g.ctx(), &pb.ListRequest{WithoutSpec: true})
	watch, _ := g.jobs(at).Watch(g.ctx(), &pb.WatchRequest{JobId: id})
	watched, _ := watch.Recv()
	d, _ := g.history(at).Describe(g.ctx(), &pb.DescribeRequest{JobId: id})
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	defer w.cancel()
	a := w.assignment()
	run := filepath.Join(g.dirs[at], runsDir, id)
	g.eventually("run", func() bool { _, err := os.Stat(filepath.Join(run, "run.json")); return err == nil })
	recorded, _ := os.ReadFile(filepath.Join(run, "job.yaml"))
	for i, spec := range [][]byte{g.get(at, id).SpecYaml, list.Jobs[0].SpecYaml, watched.GetJob().GetSpecYaml(), a.SpecYaml, recorded} {
		if !bytes.Equal(spec, largeText("spec")) {
			g.t.Errorf("job file %d is %.20q", i, spec)
		}
	}
	if !bytes.Equal(a.TrainManifest, largeText("manifest")) || !bytes.Equal(d.GetAbout(), largeText("about")) || short.Jobs[0].SpecYaml != nil {
		g.t.Errorf("manifest %.20q, description %.20q, unwanted job file %.20q", a.TrainManifest, d.GetAbout(), short.Jobs[0].SpecYaml)
	}
}

func TestLargeJobOutlivesItsLeaderAndItsCluster(t *testing.T) {
	dir := t.TempDir()
	var id string
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		if id = g.submitLarge("once"); g.submitLarge("once") != id {
			t.Error("a repeated request has queued another job")
		}
		g.crash(g.leader())
		for _, models := range []bool{false, true} {
			if err := backups.Save(t.Context(), g.backupClient(), io.Discard, filepath.Join(dir, fmt.Sprint(models)), models); err != nil {
				t.Fatal(err)
			}
		}
		g.wantLarge(id)
	})
	for _, models := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3)
			if err := backups.Restore(t.Context(), g.backupClient(), io.Discard, filepath.Join(dir, fmt.Sprint(models))); err != nil {
				t.Fatal(err)
			}
			g.crash(g.leader())
			g.wantLarge(id)
		})
	}
}

func TestLostJobFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, path := newGroup(t, 1), filepath.Join(t.TempDir(), "backup")
		id, c := g.submitLarge(""), g.backupClient()
		wantBackup(t, c, path, "", 1)
		spec := g.nodes["c1"].c.fsm.Recent()[0].Texts.Spec
		if err := os.WriteFile(filepath.Join(g.dirs["c1"], "sent", "files", spec.SHA256), make([]byte, spec.Size), 0o600); err != nil {
			t.Fatal(err)
		}
		w := g.connect(&pb.Hello{WorkerId: "w1"})
		defer w.cancel()
		g.eventually("failure", func() bool { return strings.Contains(g.get("c1", id).Error, "no coordinator has an intact copy") })
		wantBackup(t, c, path, "lacks the job files of "+id, 2) // keeps the only copy
		if _, err := c.Cancel(t.Context(), g.submitLarge("")); err != nil {
			t.Fatal(err)
		}
		if j, err := c.Resume(t.Context(), id); err != nil || !bytes.Equal(j.SpecYaml, largeText("spec")) || len(j.Warnings) > 0 {
			t.Errorf("after submitting it again: %v, %v", j.GetWarnings(), err)
		}
	})
}

func TestLargeSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		leader, searches := g.nodes[g.leader()].c, pb.NewSearchesClient(g.dial("c1"))
		leader.checker.Prepare = leader.checker.Receive
		r := flatsSearch("{trials: 2, fields: {seed: [1, 2]}}")
		r.Job.JobYaml, r.Job.DataRoot = append([]byte(strings.Replace(flatsJob, "{name: flats, ", "{", 1)+"\n"), largeText("#")...), t.TempDir()
		if err := os.WriteFile(filepath.Join(r.Job.DataRoot, "train.csv"), []byte(flats), 0o600); err != nil {
			t.Fatal(err)
		}
		made, err := searches.Submit(g.ctx(), r)
		if err != nil {
			t.Fatal(err)
		}
		g.eventually("baseline", func() bool { return len(leader.fsm.Recent()) == 1 })
		g.wantSmallState()
		got, err := searches.Get(g.ctx(), &pb.GetSearchRequest{SearchId: made.SearchId})
		if _, unlisted := searches.List(g.ctx(), &pb.ListSearchesRequest{}); err != nil || unlisted != nil || !bytes.Equal(got.Search.Request.Job.JobYaml, r.Job.JobYaml) {
			t.Errorf("the request differs: %v, %v", err, unlisted)
		}
	})
}
