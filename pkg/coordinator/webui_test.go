package coordinator

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Every node serves the web UI on its own port, and what users ask there reaches the leader.
func TestPageOfAnyNode(t *testing.T) { synctest.Test(t, testPageOfAnyNode) }

func testPageOfAnyNode(t *testing.T) {
	g := newGroup(t, 3)
	node := g.follower()
	browser := http.Client{Transport: &http.Transport{DialContext: g.port.DialContext}}
	defer browser.CloseIdleConnections()
	ask := func(method, path, body string) (int, string) {
		t.Helper()
		r, err := http.NewRequestWithContext(g.ctx(), method, "http://"+g.peers[node]+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		answer, err := browser.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode, string(text)
	}
	if code, text := ask("GET", "/", ""); code != http.StatusOK || !strings.Contains(text, "<title>lockstep</title>") {
		t.Errorf("the web UI is %d %s", code, text)
	}
	if code, text := ask("POST", "/api/jobs", `{"file":""}`); code != http.StatusUnprocessableEntity || !strings.Contains(text, `"job.yaml:1:1: no name"`) {
		t.Errorf("an empty job file gets %d %s", code, text)
	}
	code, text := ask("POST", "/api/jobs", `{"file":"a"}`)
	var made struct{ ID string }
	if err := json.Unmarshal([]byte(text), &made); err != nil || code != http.StatusOK {
		t.Fatalf("submit: %d %s", code, text)
	}
	g.eventually("reason on the web UI", func() bool {
		_, text := ask("GET", "/api/runs", "")
		return strings.Contains(text, made.ID) && strings.Contains(text, "waiting for workers")
	})
	if code, text := ask("POST", "/api/jobs/"+made.ID+"/cancel", ""); code != http.StatusOK || g.get(node, made.ID).GetState() != pb.JobState_JOB_STATE_CANCELLED {
		t.Errorf("cancel: %d %s", code, text)
	}
	if code, text := ask("POST", "/api/jobs/none/resume", ""); code != http.StatusConflict || !strings.Contains(text, "none") {
		t.Errorf("resume of no job: %d %s", code, text)
	}
	if code, text := ask("GET", "/api/jobs/"+made.ID+"/model", ""); code != http.StatusNotFound || !strings.Contains(text, "has no final model") {
		t.Errorf("the model of a cancelled job: %d %s", code, text)
	}
	if code, text := ask("GET", "/api/nodes", ""); code != http.StatusOK || !strings.Contains(text, `"leader":true`) {
		t.Errorf("nodes: %d %s", code, text)
	}
}
