package daemon

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/worker"
)

// freeAddress returns an address of this machine that nobody uses.
func freeAddress(t *testing.T) string {
	t.Helper()
	addresses, release, err := machine.ReserveAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return addresses[0]
}

// train starts a cluster whose two workers train a job. It returns the addresses where the coordinator
// and they serve their metrics.
func train(t *testing.T) (c *nodes, job string, addresses []string) {
	t.Helper()
	c = newNodes(t)
	addresses = []string{c.address}
	for _, id := range []string{"w1", "w2"} {
		at := freeAddress(t)
		addresses = append(addresses, at)
		c.worker(worker.Config{ID: id, Metrics: at})
	}
	return c, c.submit(), addresses
}

// scrape returns the metrics at an address.
func scrape(t *testing.T, address string) string {
	t.Helper()
	answer, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v\n%s", answer.Status, err, text)
	}
	return string(text)
}

// The table in docs/reference/metrics.md names all metrics and no others, and so do the rules and the
// dashboard in deploy.
func TestMetricsAreDocumented(t *testing.T) {
	_, job, addresses := train(t)
	training := regexp.MustCompile(`lockstep_job_steps\{job_id="` + job + `"\} [1-9]`)
	for deadline := time.Now().Add(time.Minute); !training.MatchString(scrape(t, addresses[0])); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the job does not train")
		}
	}
	all := scrape(t, addresses[0]) + scrape(t, addresses[1])
	var served []string
	for _, line := range regexp.MustCompile(`(?m)^# TYPE (\w+) `).FindAllStringSubmatch(all, -1) {
		served = append(served, line[1])
	}
	own := func(text string) []string {
		found := regexp.MustCompile(`\blockstep_\w+`).FindAllString(text, -1)
		slices.Sort(found)
		return slices.Compact(found)
	}
	const withTLS = "lockstep_certificate_expiry_timestamp_seconds"
	served = append(served, withTLS)
	read := func(path string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", path))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	documented := own(read("docs/reference/metrics.md"))
	if want := own(strings.Join(served, " ")); !slices.Equal(documented, want) {
		t.Errorf("docs/reference/metrics.md names\n%s\nand served are\n%s", strings.Join(documented, "\n"), strings.Join(want, "\n"))
	}
	for _, path := range []string{"deploy/alerts.yml", "deploy/grafana.json"} {
		for _, name := range regexp.MustCompile(`\b(lockstep|process|go)_\w+`).FindAllString(read(path), -1) {
			if !slices.Contains(served, name) {
				t.Errorf("%s: there is no metric %s", path, name)
			}
		}
	}
	if busy := regexp.MustCompile(`phase="(\w+)"\} (?:[1-9]|0\.)`).FindAllStringSubmatch(all, -1); len(busy) < 5 {
		t.Errorf("time was spent only on %v", busy)
	}
	for _, want := range []string{`lockstep_worker_lanes 1`, `lockstep_jobs_without_model 0`, `lockstep_workers{state="training"} 2`, `lockstep_jobs{state="running"} 1`, `lockstep_raft_state{state="leader"} 1`} {
		if !strings.Contains(all, want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
	if t.Failed() {
		t.Log(all)
	}
	for _, address := range addresses[:2] {
		promtool(t, scrape(t, address), "check", "metrics") // names, types and units as Prometheus wants them
	}
}

// promtool runs the tool that checks files for Prometheus (Debian: prometheus), if there is one.
func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	tool := tier.Program(t, "promtool", "Debian: prometheus")
	check := exec.CommandContext(t.Context(), tool, args...)
	check.Dir = filepath.Join("..", "..", "..", "deploy")
	check.Stdin = strings.NewReader(input)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// Prometheus accepts the settings, and the rules that they name.
func TestPrometheusAcceptsTheFiles(t *testing.T) {
	promtool(t, "", "check", "config", "prometheus.yml")
}

// Alerts fire when they should, and not before.
func TestAlerts(t *testing.T) {
	promtool(t, "", "test", "rules", filepath.Join("..", "internal", "node", "daemon", "testdata", "alerts.yml"))
}

func TestMetricsUnderAnAlias(t *testing.T) {
	c, at, ready := newNodes(t), freeAddress(t), make(chan string, 1)
	c.worker(worker.Config{ID: "w1", Metrics: at, HTTPHosts: []string{"alias.test"}, Ready: func(a string) { ready <- a }})
	<-ready
	for _, address := range []string{c.address, at} {
		for host, want := range map[string]int{"alias.test:7400": http.StatusOK, "other.test:7400": http.StatusMisdirectedRequest} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Host = host
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("%s as %s: %s, want %d", address, host, response.Status, want)
			}
		}
	}
}
