package coordinator

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/intake"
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
	return &pb.ExamineResponse{Examination: []byte(`{"classes":["secret"],"confusion":[[7]],"worst":[{"fields":[{"value":"secret"}]}]}`)}, nil
}

// newGroupWithPrivateData starts a cluster in which the warnings and the description of every job quote the value
// "secret". Its user sue is the one who submits jobs. The map tells which users may read her data.
func newGroupWithPrivateData(t *testing.T) (g *group, dir string, seesData map[string]bool) {
	g, dir = newTLSGroup(t, map[string]secure.Role{"eve": secure.View, "sue": secure.Submit, "ben": secure.Submit, "ada": secure.Admin})
	g.machine = secure.Files(dir, "machine")
	g.nodes[g.leader()].c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
		checked, err := fakePrepare(ctx, r)
		checked.Notes = []string{`warning: the class "secret" is rare`}
		checked.About = []byte(`{"parameters":7,"data":{"train":{"classes":[{"name":"secret"}]}}}`)
		return checked, err
	}
	return g, dir, map[string]bool{"eve": false, "ben": false, "sue": true, "ada": true}
}

// streamText returns all messages of a stream as text, followed by the error that ended the stream.
func streamText[M any](stream grpc.ServerStreamingClient[M], err error) (text string) {
	for err == nil {
		var m *M
		m, err = stream.Recv()
		text += fmt.Sprint(m)
	}
	return text + err.Error()
}

// checkSecret checks that each response contains the value "secret" exactly if the user may see it.
func checkSecret(t *testing.T, user string, sees bool, responses map[string]string) {
	t.Helper()
	for call, text := range responses {
		if strings.Contains(text, "secret") != sees {
			t.Errorf("%s gets this from %s: %s", user, call, text)
		}
	}
}

func TestRecordsAreForTheirOwner(t *testing.T) { synctest.Test(t, testRecordsAreForTheirOwner) }

func testRecordsAreForTheirOwner(t *testing.T) {
	g, dir, seesData := newGroupWithPrivateData(t)
	made, err := pb.NewJobsClient(g.as(dir, "sue", g.leader())).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	id := made.JobId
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
		for user, sees := range seesData {
			conn := g.as(dir, user, node)
			d, err := pb.NewHistoryClient(conn).Describe(g.ctx(), &pb.DescribeRequest{JobId: id})
			if err != nil {
				t.Fatal(err)
			}
			page := g.browse(dir, user, node, http.MethodGet, "/api/runs/"+id+"/model", "")
			files := streamText(pb.NewRunFilesClient(conn).Runs(g.ctx(), &pb.RunsRequest{Ids: []string{id}, Details: true, Tensorboard: true}))
			checkSecret(t, user, sees, map[string]string{
				"the description":  string(d.About),
				"the evaluation":   string(d.Examination),
				"the log":          streamText(pb.NewJobsClient(conn).Logs(g.ctx(), &pb.LogsRequest{JobId: id})),
				"the run's files":  files,
				"the run's page":   g.browse(dir, user, node, http.MethodGet, "/api/runs/"+id, ""),
				"the model's page": page,
			})

			// Every user still gets the network, the settings and the metrics.
			for text, want := range map[string][]string{string(d.About): {`"parameters":7`}, page: {`"parameters":7`}, files: {"run.json", "job.yaml", "tfevents"}} {
				for _, part := range want {
					if !strings.Contains(text, part) {
						t.Errorf("%s gets no %s from %s: %s", user, part, node, text)
					}
				}
			}
		}
	}
}

func TestSharedPrefixIsForItsOwner(t *testing.T) { synctest.Test(t, testSharedPrefixIsForItsOwner) }

func testSharedPrefixIsForItsOwner(t *testing.T) {
	g, dir, seesData := newGroupWithPrivateData(t)
	node := g.leader()
	g.nodes[node].c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
		checked, err := fakePrepare(ctx, r)
		checked.Name = "a"
		return checked, err
	}
	for _, text := range []string{"shared_prefix: {tokens: [secret]}\nlanes: 4\n", "lanes: 2\n"} {
		made, err := pb.NewJobsClient(g.as(dir, "sue", node)).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(text)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pb.NewJobsClient(g.as(dir, "sue", node)).Cancel(g.ctx(), &pb.CancelRequest{JobId: made.JobId}); err != nil {
			t.Fatal(err)
		}
		g.eventually("record", func() bool { return g.nodes[node].c.recorder.Store.Has(made.JobId) })
	}

	for user, sees := range seesData {
		conn := g.as(dir, user, node)
		jobs := pb.NewJobsClient(conn)
		responses := map[string]string{
			"Get":             fmt.Sprint(jobs.Get(g.ctx(), &pb.GetRequest{JobId: "a-1"})),
			"List":            fmt.Sprint(jobs.List(g.ctx(), &pb.ListRequest{})),
			"Watch":           streamText(jobs.Watch(g.ctx(), &pb.WatchRequest{JobId: "a-1"})),
			"the run's files": streamText(pb.NewRunFilesClient(conn).Runs(g.ctx(), &pb.RunsRequest{Details: true})),
			"the run's page":  g.browse(dir, user, node, http.MethodGet, "/api/runs/a-1", ""),
			"the comparison":  g.browse(dir, user, node, http.MethodGet, "/api/compare?run=a-1&run=a-2", ""),
		}
		checkSecret(t, user, sees, responses)
		for call, text := range responses {
			if !strings.Contains(text, "shared_prefix") {
				t.Errorf("%s gets no job file from %s: %s", user, call, text)
			}
		}
	}
}

func TestFailedJobIsForItsOwner(t *testing.T) { synctest.Test(t, testFailedJobIsForItsOwner) }

func testFailedJobIsForItsOwner(t *testing.T) {
	g, dir, seesData := newGroupWithPrivateData(t)
	made, err := pb.NewJobsClient(g.as(dir, "sue", g.leader())).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	id := made.JobId
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	failure := &pb.JobFailed{JobId: id, Generation: w.assignment().Generation, Error: `"secret" is not a number`}
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobFailed{JobFailed: failure}})

	for node, n := range g.nodes {
		g.eventually("record on "+node, func() bool { return n.c.recorder.Store.Has(id) })
		for user, sees := range seesData {
			conn := g.as(dir, user, node)
			jobs := pb.NewJobsClient(conn)
			responses := map[string]string{
				"Get":              fmt.Sprint(jobs.Get(g.ctx(), &pb.GetRequest{JobId: id})),
				"List":             fmt.Sprint(jobs.List(g.ctx(), &pb.ListRequest{})),
				"Watch":            streamText(jobs.Watch(g.ctx(), &pb.WatchRequest{JobId: id})),
				"the run's files":  streamText(pb.NewRunFilesClient(conn).Runs(g.ctx(), &pb.RunsRequest{})),
				"the run's page":   g.browse(dir, user, node, http.MethodGet, "/api/runs/"+id, ""),
				"the list of runs": g.browse(dir, user, node, http.MethodGet, "/api/runs", ""),
			}
			checkSecret(t, user, sees, responses)
			for call, text := range responses {
				if !strings.Contains(strings.ToLower(text), "failed") {
					t.Errorf("%s does not learn from %s that the job has failed: %s", user, call, text)
				}
			}

			// The job has no model, but only those who may read its data get far enough to learn that.
			for call, text := range map[string]string{
				"the model":            streamText(jobs.Download(g.ctx(), &pb.DownloadRequest{JobId: id})),
				"the optimizer":        streamText(jobs.Download(g.ctx(), &pb.DownloadRequest{JobId: id, Optimizer: true})),
				"the last checkpoint":  streamText(jobs.Download(g.ctx(), &pb.DownloadRequest{JobId: id, Unfinished: true})),
				"the model in the web": g.browse(dir, user, node, http.MethodGet, "/api/jobs/"+id+"/model", ""),
			} {
				if refused := strings.Contains(text, "only its owner and the administrators may read it"); refused == sees {
					t.Errorf("%s asks %s for %s: %s", user, node, call, text)
				}
			}
		}
	}
}
