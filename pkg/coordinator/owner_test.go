package coordinator

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newTLSGroup starts two coordinators with mutual TLS, and issues certificates to users.
func newTLSGroup(t *testing.T, users map[string]secure.Role) (g *group, dir string) {
	t.Helper()
	dir = t.TempDir()
	now := time.Now()
	err := errors.Join(secure.GenerateCA(dir, now), secure.Issue(dir, "machine", nil, now))
	for name, role := range users {
		err = errors.Join(err, secure.IssueUser(dir, name, role, now))
	}
	if err != nil {
		t.Fatal(err)
	}
	return newGroup(t, 2, func(c *Config) { c.Security = secure.Files(dir, "machine") }), dir
}

// as connects to a node with a certificate.
func (g *group) as(dir, name, node string) *grpc.ClientConn {
	g.t.Helper()
	return g.dialWith(secure.Files(dir, name), node)
}

// Users may look at all jobs, but change only their own, whichever coordinator they ask, and also
// on the web UI. Administrators and machines may change all.
func TestOwnersOfJobs(t *testing.T) { synctest.Test(t, testOwnersOfJobs) }

func testOwnersOfJobs(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ben": secure.Submit, "ada": secure.Admin})
	for _, node := range []string{g.follower(), g.leader()} {
		sue, ben := pb.NewJobsClient(g.as(dir, "sue", node)), pb.NewJobsClient(g.as(dir, "ben", node))
		made, err := sue.Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a")})
		if err != nil {
			t.Fatal(err)
		}
		id := made.JobId
		if seen, err := ben.Get(g.ctx(), &pb.GetRequest{JobId: id}); err != nil || seen.Job.Owner != "sue" {
			t.Errorf("%s has the owner %q, %v", id, seen.GetJob().GetOwner(), err)
		}
		_, cancel := ben.Cancel(g.ctx(), &pb.CancelRequest{JobId: id})
		_, resume := ben.Resume(g.ctx(), &pb.ResumeRequest{JobId: id})
		_, remove := pb.NewHistoryClient(g.as(dir, "ben", node)).Delete(g.ctx(), &pb.DeleteRequest{JobId: id})
		for _, err := range []error{cancel, resume, remove} {
			if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "belongs to sue") {
				t.Errorf("ben changes sue's job: %v", err)
			}
		}
		if answer := g.post(dir, "ben", node, "/api/jobs/"+id+"/cancel", ""); !strings.Contains(answer, "belongs to sue") {
			t.Errorf("ben on the web UI: %s", answer)
		}
		if answer := g.post(dir, "sue", node, "/api/jobs/"+id+"/cancel", ""); answer != "{}" {
			t.Errorf("sue on the web UI: %s", answer)
		}
		if _, err := sue.Resume(g.ctx(), &pb.ResumeRequest{JobId: id}); err != nil {
			t.Errorf("sue resumes: %v", err)
		}
		for _, name := range []string{"ada", "machine"} {
			if _, err := pb.NewJobsClient(g.as(dir, name, node)).Cancel(g.ctx(), &pb.CancelRequest{JobId: id}); err != nil {
				t.Errorf("%s cancels: %v", name, err)
			}
		}
		if answer := g.post(dir, "ben", node, "/api/jobs", `{"file":"b"}`); !strings.Contains(answer, `"id":"b-`) {
			t.Errorf("ben submits on the web UI: %s", answer)
		}
	}
	for _, j := range g.nodes[g.leader()].c.fsm.Recent() {
		if want := map[string]string{"a": "sue", "b": "ben"}[j.Name]; j.Owner != want {
			t.Errorf("%s belongs to %q, want %s", j.ID, j.Owner, want)
		}
	}
}

// Everybody may see and use datasets, and only their owners and administrators change them.
func TestOwnersOfDataSets(t *testing.T) { synctest.Test(t, testOwnersOfDataSets) }

func testOwnersOfDataSets(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"eve": secure.View, "sue": secure.Submit, "ben": secure.Submit, "ada": secure.Admin})
	node := g.follower()
	p := flatsUpload(t, "")
	if _, err := p.Send(g.ctx(), g.as(dir, "sue", node), func(int64, int64) {}); err != nil {
		t.Fatal(err)
	}
	add := &pb.AddDataRequest{Name: "flats", DataRoot: p.ID}
	if _, err := pb.NewDataSetsClient(g.as(dir, "eve", node)).Add(g.ctx(), add); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a viewer adds data: %v", err)
	}
	if answer, err := pb.NewDataSetsClient(g.as(dir, "sue", node)).Add(g.ctx(), add); err != nil || answer.Version.AddedBy != "sue" {
		t.Errorf("%v, %v", answer, err)
	}
	if all, err := pb.NewDataSetsClient(g.as(dir, "eve", node)).List(g.ctx(), &pb.ListDataRequest{}); err != nil || len(all.Versions) != 1 {
		t.Errorf("a viewer sees %v, %v", all, err)
	}
	for i, c := range []struct {
		name string
		code codes.Code
	}{{"ben", codes.PermissionDenied}, {"sue", codes.OK}, {"ada", codes.OK}} {
		_, webBackend := pb.NewDataSetsClient(g.as(dir, c.name, node)).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: blobstore.Unsent})
		if missing := len(status.Convert(webBackend).Details()) == 1; missing != (c.code == codes.OK) || !missing && status.Code(webBackend) != c.code {
			t.Errorf("%s asks before sending a version: %v", c.name, webBackend)
		}
		more := flatsUpload(t, strings.Repeat("50,510\n", i+1))
		if _, err := more.Send(g.ctx(), g.as(dir, c.name, node), func(int64, int64) {}); err != nil {
			t.Fatal(err)
		}
		_, err := pb.NewDataSetsClient(g.as(dir, c.name, node)).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: more.ID})
		if status.Code(err) != c.code || err != nil && !strings.Contains(err.Error(), "added by sue") {
			t.Errorf("%s adds a version: %v", c.name, err)
		}
	}
	for _, c := range []struct {
		name string
		code codes.Code
	}{{"eve", codes.PermissionDenied}, {"ben", codes.PermissionDenied}, {"ada", codes.OK}} {
		if _, err := pb.NewDataSetsClient(g.as(dir, c.name, node)).Remove(g.ctx(), &pb.RemoveDataRequest{Name: "flats"}); status.Code(err) != c.code {
			t.Errorf("%s removes it: %v", c.name, err)
		}
	}
}

// Administrators limit what users may have, at once and for all coordinators.
func TestLimitsOfUsers(t *testing.T) { synctest.Test(t, testLimitsOfUsers) }

func testLimitsOfUsers(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ada": secure.Admin})
	node := g.follower()
	ada, sue := pb.NewGroupClient(g.as(dir, "ada", node)), g.as(dir, "sue", node)
	if _, err := pb.NewGroupClient(sue).Limit(g.ctx(), &pb.LimitRequest{}); err != nil {
		t.Errorf("sue asks for limits: %v", err)
	}
	for _, node := range []string{node, g.leader()} {
		for _, change := range []*pb.LimitRequest{{User: "sue", Jobs: new(int32(9))}, {User: "sue", Workers: new(int32(-1))}, {Remove: true}} {
			if _, err := pb.NewGroupClient(g.as(dir, "sue", node)).Limit(g.ctx(), change); status.Code(err) != codes.PermissionDenied {
				t.Errorf("sue changes limits: %v", err)
			}
		}
	}
	if _, err := ada.Limit(g.ctx(), &pb.LimitRequest{Jobs: new(int32(-3))}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a limit of -3: %v", err)
	}
	request := &pb.SubmitRequest{JobYaml: []byte("a")}
	submit := func() error {
		_, err := pb.NewJobsClient(sue).Submit(g.ctx(), request)
		return err
	}
	for _, step := range []struct {
		change *pb.LimitRequest
		want   string // of the next submission
	}{
		{&pb.LimitRequest{Jobs: new(int32(1))}, ""},
		{&pb.LimitRequest{User: "ada", Jobs: new(int32(9))}, "sue has 1 unfinished job, and may have at most 1"},
		{&pb.LimitRequest{User: "sue", Jobs: new(int32(2)), Workers: new(int32(0))}, "the job needs 1 worker, but sue may use at most 0"},
		{&pb.LimitRequest{User: "sue", Workers: new(int32(-1))}, ""},
		{&pb.LimitRequest{User: "sue", Remove: true}, "may have at most 1"},
	} {
		if _, err := ada.Limit(g.ctx(), step.change); err != nil {
			t.Fatal(err)
		}
		err := submit()
		if (step.want == "") != (err == nil) || err != nil && (status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), step.want)) {
			t.Errorf("after %v: %v, want %q", step.change, err, step.want)
		}
	}
	if _, err := ada.Limit(g.ctx(), &pb.LimitRequest{User: "sue", Jobs: new(int32(9)), Workers: new(int32(2))}); err != nil {
		t.Fatal(err)
	}
	request = &pb.SubmitRequest{JobYaml: []byte(flatsJob), Overrides: []string{"workers.min=3", "workers.max=3", "lanes=3", "global_batch=3"}} // whose data are not looked at
	if err := submit(); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "the job needs 3 workers, but sue may use at most 2") {
		t.Errorf("a job for too many workers: %v", err)
	}
	if _, err := ada.Limit(g.ctx(), &pb.LimitRequest{User: "sue", Remove: true}); err != nil {
		t.Fatal(err)
	}
	request = &pb.SubmitRequest{} // which is not even checked, unless that is all that is asked
	if err := submit(); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("an empty job above the limit: %v", err)
	}
	request.ValidateOnly = true
	if err := submit(); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a check of an empty job: %v", err)
	}
	all, err := ada.Limit(g.ctx(), &pb.LimitRequest{})
	if err != nil || len(all.Users) != 3 || all.Users[0].GetJobs() != 1 || all.Users[1].GetJobs() != 9 || all.Users[2].User != "sue" || all.Users[2].JobsNow != 2 {
		t.Errorf("limits: %v, %v", all, err)
	}
}

// post asks for something on the web UI, and returns the answer.
func (g *group) post(dir, name, node, path, body string) string {
	g.t.Helper()
	return g.browse(dir, name, node, http.MethodPost, path, body)
}

func (g *group) browse(dir, name, node, method, path, body string) string {
	g.t.Helper()
	conf, err := secure.ClientTLS(secure.Files(dir, name))
	if err != nil {
		g.t.Fatal(err)
	}
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: conf(), DialContext: g.port.DialContext}, Timeout: patient}
	defer browser.CloseIdleConnections()
	request, err := http.NewRequest(method, "https://"+g.peers[node]+path, strings.NewReader(body))
	if err != nil {
		g.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := browser.Do(request)
	if err != nil {
		g.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}
