package coordinator

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestKnowingAHashIsNotEnough(t *testing.T) { synctest.Test(t, testKnowingAHashIsNotEnough) }

func testKnowingAHashIsNotEnough(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ben": secure.Submit, "tom": secure.Submit, "ada": secure.Admin})
	leader, file := g.nodes[g.leader()].c, filepath.Join(t.TempDir(), "train.csv")
	leader.checker.Prepare = leader.checker.Receive
	if err := os.WriteFile(file, []byte(flats), 0o600); err != nil {
		t.Fatal(err)
	}
	upload, err := blobstore.Pack(t.Context(), filepath.Dir(file), []string{file}, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	send := func(user string, p *blobstore.Upload) (worked bool) {
		worked, err := p.Send(g.ctx(), g.as(dir, user, g.follower()), func(int64, int64) {})
		if err != nil {
			t.Fatal(err)
		}
		return worked
	}
	request := func(root string, u *pb.Upload) *pb.SubmitRequest {
		return &pb.SubmitRequest{JobYaml: []byte(flatsJob), Overrides: []string{"data.name=null"}, DataRoot: root, Upload: u}
	}
	byHash := uploadOf(uploadFile("train.csv", flats))
	expect := func(user string, allowed bool) {
		t.Helper()
		for _, r := range []*pb.SubmitRequest{request(upload.ID, nil), request("", byHash)} {
			r.ValidateOnly = true
			if _, err := pb.NewJobsClient(g.as(dir, user, g.follower())).Submit(g.ctx(), r); (err == nil) != allowed || err != nil && dataMissing(err) == nil {
				t.Errorf("%s checks a job: %v", user, err)
			}
		}
	}

	send("sue", upload)
	expect("sue", true)
	expect("ada", true)
	expect("ben", false)
	ben := g.as(dir, "ben", g.leader())
	_, search := pb.NewSearchesClient(ben).Submit(g.ctx(), &pb.SubmitSearchRequest{Job: request(upload.ID, nil)})
	_, add := pb.NewDataSetsClient(ben).Add(g.ctx(), &pb.AddDataRequest{Name: "taken", Upload: byHash})
	if dataMissing(search) == nil || dataMissing(add) == nil {
		t.Errorf("ben starts a search: %v; adds a dataset: %v", search, add)
	}
	if !send("ben", upload) || send("ben", upload) {
		t.Error("ben must send the same files once")
	}
	expect("ben", true)

	// Earlier releases did not record senders: the job of a user shows that its files are theirs.
	if _, err := pb.NewJobsClient(g.as(dir, "sue", g.leader())).Submit(g.ctx(), request(upload.ID, nil)); err != nil {
		t.Fatal(err)
	}
	for _, n := range g.nodes {
		senders, _ := filepath.Glob(filepath.Join(n.c.conf.DataDir, "sent", "senders", "*"))
		for _, name := range senders {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	expect("sue", true)
	expect("ben", false)

	if _, err := pb.NewDataSetsClient(g.as(dir, "sue", g.leader())).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", Upload: byHash}); err != nil {
		t.Fatal(err)
	}
	if _, err := pb.NewJobsClient(g.as(dir, "tom", g.leader())).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(flatsJob)}); err != nil {
		t.Errorf("tom uses the named dataset: %v", err)
	}
}

// examiner is a worker's service that finds a record.
type examiner struct {
	pb.UnimplementedInspectionServer
}

func (examiner) Examine(context.Context, *pb.ExamineRequest) (*pb.ExamineResponse, error) {
	return &pb.ExamineResponse{Examination: []byte(`{"confusion":[[7]],"worst":[{"fields":[{"value":"secret"}]}],"points":[["secret"]],"new":"secret"}`)}, nil
}

func TestRecordsAreForTheirOwner(t *testing.T) { synctest.Test(t, testRecordsAreForTheirOwner) }

func testRecordsAreForTheirOwner(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"eve": secure.View, "sue": secure.Submit, "ben": secure.Submit, "ada": secure.Admin})
	made, err := pb.NewJobsClient(g.as(dir, "sue", g.leader())).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	id := made.JobId
	g.machine = secure.Files(dir, "machine")
	l := g.listen("")
	option, err := secure.ServerOption(g.machine, l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(option)
	pb.RegisterInspectionServer(server, examiner{})
	go func() { _ = server.Serve(l) }() // until Stop
	defer server.Stop()
	w := g.connect(&pb.Hello{WorkerId: "w1", Address: l.Addr().String()})
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{JobId: id, Generation: w.assignment().Generation, WeightsSha256: "f00"}}})
	for node, n := range g.nodes {
		g.eventually("record on "+node, func() bool { return n.c.recorder.Store.Has(id) })
		for user, sees := range map[string]bool{"eve": false, "ben": false, "sue": true, "ada": true} {
			d, err := pb.NewHistoryClient(g.as(dir, user, node)).Describe(g.ctx(), &pb.DescribeRequest{JobId: id})
			for _, text := range []string{string(d.GetExamination()), g.browse(dir, user, node, http.MethodGet, "/api/runs/"+id+"/model", "")} {
				if strings.Contains(text, "secret") != sees || !strings.Contains(text, `"confusion":[[7]]`) {
					t.Errorf("%s gets %s from %s: %v %s", user, text, node, err, d.GetProblem())
				}
			}

			// Every user gets the run's settings and metrics, but its files never include the evaluation.
			var files string
			stream, err := pb.NewRunFilesClient(g.as(dir, user, node)).Runs(g.ctx(), &pb.RunsRequest{Ids: []string{id}, Details: true, Tensorboard: true})
			for err == nil {
				var m *pb.RunsResponse
				m, err = stream.Recv()
				files += m.GetName() + string(m.GetData())
			}
			if err != io.EOF || strings.Contains(files, "secret") || !strings.Contains(files, "run.json") || !strings.Contains(files, "tfevents") {
				t.Errorf("%s gets the files %q from %s: %v", user, files, node, err)
			}
		}
	}
}
