package coordinator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func flatsSearch(section string) *pb.SubmitSearchRequest {
	return &pb.SubmitSearchRequest{Job: &pb.SubmitRequest{JobYaml: []byte(flatsJob)}, SearchYaml: []byte("search: " + section)}
}

// A search belongs to its owner, waits for their limits, and keeps the version of its dataset.
func TestOwnersOfSearches(t *testing.T) { synctest.Test(t, testOwnersOfSearches) }

func testOwnersOfSearches(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"eve": secure.View, "sue": secure.Submit, "ben": secure.Submit})
	node, leader := g.follower(), g.nodes[g.leader()].c
	leader.checker.Prepare = leader.checker.Receive
	as := func(name string) pb.SearchesClient { return pb.NewSearchesClient(g.as(dir, name, node)) }
	addData := func(more string) {
		p := flatsUpload(t, more)
		_, err := p.Send(g.ctx(), g.as(dir, "sue", node), func(int64, int64) {})
		if err == nil {
			_, err = pb.NewDataSetsClient(g.as(dir, "sue", node)).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: p.ID})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	addData("")
	const good = "{trials: 2, fields: {seed: [1, 2]}}"
	for section, want := range map[string]string{"{fields: {sede: [1, 2]}}": "sede", "{trials: 1001, fields: {seed: [1, 2]}}": "at most 1000",
		"{metric: f1, fields: {seed: [1, 2]}}": "f1", "{fields: {seed: &a [1, 2], epochs: *a}}": "aliases", good + strings.Repeat("\n", 5000): "5000 lines"} {
		if _, err := as("sue").Submit(g.ctx(), flatsSearch(section)); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", section, err)
		}
	}
	if _, err := as("eve").Submit(g.ctx(), flatsSearch(good)); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a viewer submits: %v", err)
	}
	made, err := as("sue").Submit(g.ctx(), flatsSearch(good))
	if err != nil {
		t.Fatal(err)
	}
	id := made.SearchId
	propose := func(op cluster.Op) {
		if _, err := leader.propose(op); err != nil {
			t.Fatal(err)
		}
	}
	g.eventually("baseline", func() bool { return len(leader.fsm.Recent()) == 1 })
	addData("50,510\n")
	propose(&cluster.Restrict{User: "sue", Limit: cluster.Limit{Jobs: new(0)}})
	propose(&cluster.Cancel{Job: leader.fsm.Recent()[0].ID})
	g.eventually("reason", func() bool {
		got, _ := as("eve").Get(g.ctx(), &pb.GetSearchRequest{SearchId: id})
		return strings.HasPrefix(got.GetSearch().GetReason(), "trial 1 waits: ") && strings.Contains(got.Search.Reason, "limit reached")
	})
	propose(&cluster.Restrict{User: "sue", Remove: true})
	g.eventually("trial", func() bool { return len(leader.fsm.Recent()) == 2 })
	if j := leader.fsm.Recent()[1]; j.Owner != "sue" || j.Data != "flats@1" || j.Search != id {
		t.Errorf("the trial is of %q in %q, on %s", j.Owner, j.Search, j.Data)
	}
	_, cancel := as("ben").Cancel(g.ctx(), &pb.CancelSearchRequest{SearchId: id})
	_, remove := pb.NewHistoryClient(g.as(dir, "ben", node)).Delete(g.ctx(), &pb.DeleteRequest{JobId: id})
	if status.Code(cancel) != codes.PermissionDenied || status.Code(remove) != codes.PermissionDenied {
		t.Errorf("ben cancels and deletes sue's search: %v, %v", cancel, remove)
	}
	if got, err := as("sue").Cancel(g.ctx(), &pb.CancelSearchRequest{SearchId: id}); err != nil || got.Search.State != pb.JobState_JOB_STATE_CANCELLED {
		t.Errorf("sue cancels: %v, %v", got, err)
	}
}

// A trial waits while the leader cannot read the data, and fails only because of its own settings.
func TestOnlySettingsFailATrial(t *testing.T) {
	for field, want := range map[string]string{"data.train: [missing.csv, ./train.csv]": "missing.csv", "epochs: [300000, 2]": "300000 epochs"} {
		synctest.Test(t, func(t *testing.T) { testOnlySettingsFailATrial(t, field, want) })
	}
}

func testOnlySettingsFailATrial(t *testing.T, field, want string) {
	g := newGroup(t, 1)
	leader, searches := g.nodes[g.leader()].c, pb.NewSearchesClient(g.dial(g.leader()))
	var broken atomic.Bool
	leader.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
		if broken.Load() {
			return nil, errors.New("input/output error")
		}
		return leader.checker.Receive(ctx, r)
	}
	r := flatsSearch("{method: grid, fields: {" + field + "}}")
	r.Job.JobYaml, r.Job.DataRoot = []byte(strings.Replace(flatsJob, "{name: flats, ", "{", 1)), t.TempDir()
	if err := os.WriteFile(filepath.Join(r.Job.DataRoot, "train.csv"), []byte(flats), 0o600); err != nil {
		t.Fatal(err)
	}
	made, err := searches.Submit(g.ctx(), r)
	if err != nil {
		t.Fatal(err)
	}
	get := func() *pb.Search {
		got, _ := searches.Get(g.ctx(), &pb.GetSearchRequest{SearchId: made.SearchId})
		return got.GetSearch()
	}
	g.eventually("word of the missing workers", func() bool { return strings.HasPrefix(get().GetReason(), "the baseline (job flats-2): waiting") })
	broken.Store(true)
	if _, err := leader.propose(&cluster.Cancel{Job: "flats-2"}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(leader.conf.WorkerTTL + 3*time.Second)
	if s := get(); s.GetReason() != "trial 1 waits: input/output error" || s.Done != 0 {
		t.Fatalf("while the disk fails: %v", s)
	}
	broken.Store(false)
	g.eventually("job of trial 2", func() bool { return len(leader.fsm.Recent()) == 2 })
	if s := get(); !strings.Contains(s.Trials[1].Error, want) || s.Trials[2].JobId == "" {
		t.Errorf("want trial 1 to fail with %q: %v", want, s.Trials)
	}
}

// A backup has no uploads, so the job of a restored trial fails. That must not change the search.
func TestTrialWaitsForDataAfterRestore(t *testing.T) {
	p := flatsUpload(t, "")
	var saved [][]byte
	synctest.Test(t, func(t *testing.T) {
		old := newGroup(t, 1)
		node := old.leader()
		leader := old.nodes[node].c
		leader.checker.Prepare = leader.checker.Receive
		old.add(node, node, p)
		if _, err := pb.NewSearchesClient(old.dial(node)).Submit(old.ctx(), flatsSearch("{trials: 2, fields: {seed: [1, 2]}}")); err != nil {
			t.Fatal(err)
		}
		old.eventually("baseline", func() bool { return len(leader.fsm.Recent()) == 1 })
		saved, _ = backup(t, pb.NewGroupClient(old.dial(node)))
	})
	synctest.Test(t, func(t *testing.T) { restoreSearch(t, saved, p) })
}

func restoreSearch(t *testing.T, saved [][]byte, p *blobstore.Upload) {
	g := newGroup(t, 1)
	leader, conn := g.nodes[g.leader()].c, g.dial(g.leader())
	leader.checker.Prepare = leader.checker.Receive
	if _, err := restore(t, pb.NewGroupClient(conn), saved...); err != nil {
		t.Fatal(err)
	}
	get := func() *pb.Search {
		got, _ := pb.NewSearchesClient(conn).Get(g.ctx(), &pb.GetSearchRequest{SearchId: "flats-search-1"})
		return got.GetSearch()
	}
	g.connect(&pb.Hello{WorkerId: "w1"})
	fail := func(why string) {
		g.eventually("running job", func() bool { return leader.fsm.Recent()[0].Phase == cluster.Running })
		if _, err := leader.propose(&cluster.Fail{Job: "flats-2", Generation: leader.fsm.Recent()[0].Generation, Worker: "w1", Error: why}); err != nil {
			t.Fatal(err)
		}
	}
	fail("no data")
	g.eventually("reason", func() bool {
		return strings.HasPrefix(get().GetReason(), "the baseline waits: cannot fetch the uploaded files ")
	})
	if _, err := p.Send(g.ctx(), conn, func(int64, int64) {}); err != nil {
		t.Fatal(err)
	}
	fail("diverged") // the resumed job, with its data
	g.eventually("failed trial", func() bool { return strings.Contains(get().Trials[0].Error, "diverged") })
}

func TestSearchGetsAValidationSet(t *testing.T) { synctest.Test(t, testSearchGetsAValidationSet) }

func testSearchGetsAValidationSet(t *testing.T) {
	g := newGroup(t, 1)
	leader, searches := g.nodes[g.leader()].c, pb.NewSearchesClient(g.dial(g.leader()))
	leader.checker.Prepare = leader.checker.Receive
	for rows, want := range map[int]string{200: "data.validation={fraction: 0.1}", 50: "data.validation={fraction: 0.2} data.test=null"} {
		table := flats
		for i := range rows {
			table += fmt.Sprintf("%d,%d\n", 50+i, i*i%97)
		}
		r := flatsSearch("{method: grid, fields: {seed: [1, 2]}}")
		r.Job.JobYaml, r.Job.DataRoot = []byte(strings.Replace(flatsJob, "{name: flats, ", "{test: {fraction: 0.2}, ", 1)), t.TempDir()
		if err := os.WriteFile(filepath.Join(r.Job.DataRoot, "train.csv"), []byte(table), 0o600); err != nil {
			t.Fatal(err)
		}
		made, err := searches.Submit(g.ctx(), r)
		if err != nil {
			t.Fatal(err)
		}

		got, err := searches.Get(g.ctx(), &pb.GetSearchRequest{SearchId: made.SearchId})
		if err != nil {
			t.Fatal(err)
		}
		if added := strings.Join(got.Search.Request.Job.Overrides, " "); got.Search.Split != "validation" || added != want {
			t.Errorf("with %d rows, trials get %q, and are ranked on the %s data", rows, added, got.Search.Split)
		}
	}
}
