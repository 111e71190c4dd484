package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
)

// request calls an HTTP route, such as "GET /api/runs/{id}", and adds it with the names in its response.
func (p *printed) request(t *testing.T, address, route, id, body string) {
	t.Helper()
	method, path, _ := strings.Cut(strings.ReplaceAll(route, "{id}", id), " ")
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if strings.HasPrefix(body, "--boundary") {
		r.Header.Set("Content-Type", "multipart/form-data; boundary=boundary")
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v\n%s", route, response.Status, err, text)
	}
	route, _, _ = strings.Cut(route, "?")
	kind, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	p.names = append(p.names, route+" is "+kind)
	if kind == "application/json" {
		p.add(route, jsonValues(t, string(text)))
	}
}

// clusterRoutes calls the routes that only coordinators have.
func (p *printed) clusterRoutes(c *cluster, succeeded, cancelled string) {
	root, err := filepath.Abs(filepath.Dir(jobFile))
	if err != nil {
		c.t.Fatal(err)
	}
	submission, _ := json.Marshal(map[string]any{"file": readFile(c.t, jobFile), "data_root": root, "check": true}) // always encodes
	for _, route := range []string{"GET /", "GET /metrics", "GET /api/nodes", "GET /api/data", "GET /api/jobs/{id}/model"} {
		p.request(c.t, c.addresses[0], route, succeeded, "")
	}
	p.request(c.t, c.addresses[0], "POST /api/jobs", "", string(submission))
	p.request(c.t, c.addresses[0], "POST /api/jobs/{id}/resume", cancelled, "")
	p.request(c.t, c.addresses[0], "POST /api/jobs/{id}/cancel", cancelled, "")

	hash := sha256.Sum256([]byte("text"))
	form := fmt.Sprintf("--boundary\r\nContent-Disposition: form-data; name=\"%x:4:0:4\"\r\n\r\ntext\r\n--boundary--", hash)
	p.request(c.t, c.addresses[0], "POST /api/files/missing", "", fmt.Sprintf(`[{"sha256": "%x", "size": 4}]`, hash))
	p.request(c.t, c.addresses[0], "POST /api/files", "", form)
}

// withRuns runs the commands, and calls the routes, that show the runs in dir.
func (p *printed) withRuns(t *testing.T, dir string) {
	var ids []string
	for _, file := range glob(t, filepath.Join(dir, "*", "run.json")) {
		ids = append(ids, filepath.Base(filepath.Dir(file)))
	}
	p.run(t, "runs")
	p.run(t, "runs compare", ids...)
	c, address := newCluster(t, 1, 0), freeAddresses(t, 1)[0]
	c.start("ui", program("lockstep"), nil, "ui", "--port", strings.TrimPrefix(address, "127.0.0.1:"))
	c.until("the web UI listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	search := `{"fields": [{"name": "a"}, {"name": "b", "values": 2}], "results": [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
		"places": [[0, 0], [0.1, 1], [0.2, 0], [0.3, 1], [0.4, 0], [0.5, 1], [0.6, 0], [0.7, 1], [0.8, 0], [0.9, 1]]}`
	for _, route := range []string{"GET /api/runs", "GET /api/compare?" + url.Values{"run": ids}.Encode(), "GET /api/importance?of=" + url.QueryEscape(search)} {
		p.request(t, address, route, "", "")
	}
	for _, id := range ids {
		p.run(t, "runs show", id)
		for _, route := range []string{"GET /api/runs/{id}", "GET /api/runs/{id}/steps", "GET /api/runs/{id}/steps.csv", "GET /api/runs/{id}/model", "POST /api/runs/{id}/delete"} {
			p.request(t, address, route, id, "")
		}
	}
}
