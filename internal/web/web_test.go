package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// record keeps a run of two epochs with three steps each.
func record(t *testing.T, s runs.Store, id, name string, accuracy float64, settings ...string) {
	t.Helper()
	r, err := s.Begin(runs.Run{ID: id, Settings: settings, Machine: runs.ThisMachine()})
	if err != nil {
		t.Fatal(err)
	}
	loss := 0.25
	job := &pb.Job{Id: id, Name: name, State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: fmt.Appendf(nil, "name: x\nseed: %d\n", int(8*accuracy)), Epochs: 2, StepsPerEpoch: 3,
		SubmittedAt: timestamppb.Now(), StartedAt: timestamppb.Now(), EndedAt: timestamppb.New(time.Now().Add(time.Minute)),
		Cursor: &pb.Cursor{Epoch: 2}, History: []*pb.EpochResult{
			{Epoch: 0, GlobalStep: 3, TrainLoss: 0.5, TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": 0.75}},
			{Epoch: 1, GlobalStep: 6, TrainLoss: 0.4, TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": accuracy}},
		}}
	var steps []*pb.StepPoint
	for i := range int64(6) {
		steps = append(steps, &pb.StepPoint{GlobalStep: i + 1, Loss: 1 / float64(i+1), Metrics: map[string]float64{"accuracy": float64(i) / 8}, LearningRate: 0.01, RecordsPerSecond: 1e4})
	}
	if err := r.Update(job, steps); err != nil {
		t.Fatal(err)
	}
	if err := r.Close([]*pb.Event{{Message: "submitted"}}, ""); err != nil {
		t.Fatal(err)
	}
}

// get reads a path of the web UI's server, and its JSON into v unless that is nil.
func get(t *testing.T, h http.Handler, path string, v any) *http.Response {
	t.Helper()
	r := httptest.NewRequest("GET", path, nil)
	r.Host = "127.0.0.1:7480"
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if v != nil {
		if err := json.Unmarshal(w.Body.Bytes(), v); err != nil {
			t.Fatalf("%s: %v: %s", path, err, w.Body)
		}
	}
	return w.Result()
}

func TestRunsAreListed(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "one", "digits", 0.875, "epochs=2")
	h := Handler(Config{Runs: s})
	var all struct {
		Runs  []runs.Summary
		Total int
		At    string
	}
	get(t, h, "/api/runs", &all)
	if len(all.Runs) != 1 || all.Total != 1 {
		t.Fatalf("%d runs of %d, want 1", len(all.Runs), all.Total)
	}
	r := all.Runs[0]
	if r.ID != "one" || r.State != "succeeded" || r.Settings["epochs"] != "2" || r.Data != "test" || r.Metrics["accuracy"] != 0.875 {
		t.Errorf("the run is %+v", r)
	}
	record(t, s, "two", "digits", 0.875)
	get(t, h, "/api/runs?since="+all.At, &all)
	if len(all.Runs) != 1 || all.Runs[0].ID != "two" || all.Total != 2 {
		t.Errorf("since the first run there are %+v, want the second", all)
	}
	if get(t, h, "/api/runs?limit=1", &all); len(all.Runs) != 1 || all.Runs[0].ID != "two" || all.Total != 2 {
		t.Errorf("the newest run is %+v", all)
	}
	if err := s.Delete("one"); err != nil {
		t.Fatal(err)
	}
	if get(t, h, "/api/runs", &all); all.Total != 1 || all.Runs[0].ID != "two" {
		t.Errorf("after one was deleted the runs are %+v", all)
	}
}

func TestCurvesOfARun(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "one", "digits", 0.875)
	h := Handler(Config{Runs: s})
	var c struct {
		Steps  []int64
		Values map[string][]float64
	}
	get(t, h, "/api/runs/one/steps?after=4", &c)
	if len(c.Steps) != 2 || c.Steps[0] != 5 || c.Values["loss"][0] != 0.2 || c.Values["accuracy"][1] != 0.625 {
		t.Errorf("after step 4 the curves are %+v", c)
	}
	var run struct {
		Run  runs.Run
		File string
	}
	get(t, h, "/api/runs/one", &run)
	if len(run.Run.Job.History) != 2 || len(run.Run.Events) != 1 || run.File != "name: x\nseed: 7\n" {
		t.Errorf("the run is %+v", run)
	}
}

func TestSettingsAreCompared(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "one", "digits", 0.875)
	record(t, s, "two", "digits", 0.5)
	var fields []runs.Difference
	get(t, Handler(Config{Runs: s}), "/api/compare?run=one&run=two", &fields)
	if want := []runs.Difference{{Field: "seed", Values: []string{"7", "4"}}}; !cmp.Equal(fields, want) {
		t.Errorf("the runs differ in %v, want %v", fields, want)
	}
}

// The web UI names its modules, so that the browser need not find one after the other.
func TestModulesArePreloaded(t *testing.T) {
	page, err := static.ReadFile("static/index.html")
	if err != nil {
		t.Fatal(err)
	}
	modules, err := fs.Glob(static, "static/*.js")
	if err != nil || len(modules) < 10 {
		t.Fatal(len(modules), err)
	}
	for _, m := range modules {
		if !strings.Contains(string(page), `"`+path.Base(m)+`"`) {
			t.Errorf("index.html does not name %s", m)
		}
	}
}

func TestWrongRequestsGetReasons(t *testing.T) {
	h := Handler(Config{Runs: runs.Store{Dir: t.TempDir()}})
	for path, want := range map[string]struct {
		code int
		text string
	}{
		"/api/runs?limit=some":           {http.StatusBadRequest, "number of runs"},
		"/api/runs/none":                 {http.StatusNotFound, `no run \"none\"`},
		"/api/runs/..%2f..%2fetc":        {http.StatusNotFound, "no run"},
		"/api/compare?run=none":          {http.StatusNotFound, "run none"},
		"/api/runs/none/steps?after=two": {http.StatusBadRequest, "step number"},
	} {
		r := get(t, h, path, nil)
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		if r.StatusCode != want.code || !strings.Contains(string(text), want.text) {
			t.Errorf("%s: %d %s, want %d %s", path, r.StatusCode, text, want.code, want.text)
		}
	}
}

func TestOnlyKnownHosts(t *testing.T) {
	h := Handler(Config{Runs: runs.Store{Dir: t.TempDir()}, Hosts: []string{"node1"}})
	for host, ok := range map[string]bool{
		"127.0.0.1:7480": true, "localhost": true, "[::1]:7480": true, "10.0.0.1:7400": true, "node1:7400": true, "NODE1": true,
		"example.org": false, "localhost.example.org:7480": false, "node1.example.org": false, "": false,
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.Host = host
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if got := w.Code == http.StatusOK; got != ok {
			t.Errorf("host %q: status %d", host, w.Code)
		}
		if p := w.Header().Get("Content-Security-Policy"); !strings.Contains(p, "script-src 'self'") {
			t.Errorf("host %q: policy %q", host, p)
		}
	}
}

// The web UI of a cluster is shown by the next coordinator when one is gone.
func TestProxyFindsACoordinator(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "one", "digits", 0.875)
	gone := httptest.NewServer(nil)
	gone.Close()
	there := httptest.NewServer(Handler(Config{Runs: s}))
	defer there.Close()
	h := Proxy([]string{gone.Listener.Addr().String(), there.Listener.Addr().String()}, nil, nil)
	if r := get(t, h, "/api/runs", nil); r.StatusCode != http.StatusBadGateway {
		t.Errorf("without a coordinator the status is %d", r.StatusCode)
	}
	var all struct{ Total int }
	if r := get(t, h, "/api/runs", &all); all.Total != 1 || len(r.Header["Content-Security-Policy"]) != 1 {
		t.Errorf("the other coordinator shows %+v, headers %v", all, r.Header)
	}
}

// Other sites may not cancel jobs or upload files, neither directly nor through Proxy.
func TestOtherSitesChangeNothing(t *testing.T) {
	testOrigins(t, "/api/jobs/a/cancel", "")
	testOrigins(t, "/api/files/missing", "[]")
	testOrigins(t, "/api/files", formField(nil, 0, 0)+formEnd)
}

func testOrigins(t *testing.T, path, body string) {
	t.Helper()
	direct := Handler(Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: cluster{}, Files: &memoryFiles{content: map[string][]byte{}}})
	there := httptest.NewServer(direct)
	defer there.Close()
	for name, h := range map[string]http.Handler{"direct": direct, "proxy": Proxy([]string{there.Listener.Addr().String()}, nil, nil)} {
		for origin, want := range map[string]int{"http://127.0.0.1:7480": http.StatusOK, "https://example.org": http.StatusForbidden, "null": http.StatusForbidden} {
			r := httptest.NewRequest("POST", path, strings.NewReader(body))
			r.Host = "127.0.0.1:7480"
			r.Header.Set("Content-Type", "multipart/form-data; boundary=boundary") // any site's form can send this
			r.Header.Set("Origin", origin)
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s, origin %s: status %d, want %d", name, origin, w.Code, want)
			}
		}
	}
}

// A run can be deleted once it has ended, and only where no cluster keeps it.
func TestRunsAreDeleted(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "ended", "digits", 0.875)
	live, err := s.Begin(runs.Run{ID: "live"})
	if err == nil {
		err = live.Update(&pb.Job{Id: "live", State: pb.JobState_JOB_STATE_RUNNING}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		conf Config
		id   string
		code int
	}{{Config{Runs: s, Cluster: cluster{nil}}, "ended", http.StatusMethodNotAllowed}, {Config{Runs: s}, "ended", http.StatusOK},
		{Config{Runs: s}, "ended", http.StatusConflict}, {Config{Runs: s}, "live", http.StatusConflict}, {Config{Runs: s}, "../live", http.StatusConflict}} {
		r := httptest.NewRequest("POST", "/api/runs/"+url.PathEscape(c.id)+"/delete", nil)
		r.Host = "127.0.0.1:7480"
		w := httptest.NewRecorder()
		Handler(c.conf).ServeHTTP(w, r)
		if w.Code != c.code {
			t.Errorf("delete %s: %d %s, want %d", c.id, w.Code, w.Body, c.code)
		}
	}
	if all, err := runs.NewIndex(s).List(); err != nil || all.Total != 1 {
		t.Errorf("%d runs are left, %v", all.Total, err)
	}
	if err := live.Close(nil, ""); err != nil {
		t.Fatal(err)
	}
}

// A model arrives whole, and what is wrong is told if it does not begin.
func TestModelsAreSent(t *testing.T) {
	h := Handler(Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: cluster{nil}, Model: func(_ context.Context, job string, unfinished bool, begin func(int64) io.Writer) error {
		if job != "a" && !unfinished {
			return errors.New("no job " + job)
		}
		_, err := io.WriteString(begin(7), "weights")
		return err
	}})
	for path, want := range map[string]string{"/api/jobs/a/model": "200 7 weights", "/api/jobs/b/model?unfinished": "200 7 weights",
		"/api/jobs/b/model": `404 -1 {"error":"no job b"}`} {
		r := get(t, h, path, nil)
		text, err := io.ReadAll(r.Body)
		if got := fmt.Sprint(r.StatusCode, " ", r.ContentLength, " ", string(text)); got != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", path, got, err, want)
		}
	}
}

// cluster accepts everything but the field epoch. It tells what it is told, unless told is nil.
type cluster struct{ told chan string }

func (cluster) Nodes(context.Context) (*pb.NodesResponse, error) {
	load := &pb.Load{RecordsPerSecond: 1000, MemoryBytes: 3 << 29, StepSeconds: map[string]float64{"forward": 0.02, "backward": 0.03, "ring": 0.04}, RingBytesPerSecond: 5e6}
	return &pb.NodesResponse{Workers: []*pb.Worker{{Id: "w1", Alive: true, JobId: "a", Load: load, MemoryLimitBytes: 4 << 30}}}, nil
}
func (cluster) Submit(_ context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	if strings.Contains(string(r.JobYaml), "epoch:") {
		return nil, errors.New("job.yaml:2:1: unknown field \"epoch\"; did you mean epochs?\n  2 | epoch: 1\n    | ^")
	}
	return &pb.SubmitResponse{JobId: "a"}, nil
}
func (c cluster) Steer(_ context.Context, job string, resume bool) error {
	if c.told != nil && !resume {
		c.told <- "cancel " + job
	}
	return nil
}
