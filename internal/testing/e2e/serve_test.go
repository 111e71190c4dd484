package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// serve takes the id of a job, answers as predict does with its model, and then needs the cluster no more.
func TestServeJobOfCluster(t *testing.T) {
	tier.From(t, tier.CI)
	c, file := newCluster(t, 1, 1), searchedJob(t)
	at, dir := "--coordinators="+c.addresses[0], filepath.Dir(file)
	job := c.finish(c.submit(file, "epochs=1"))
	for id, want := range map[string]string{"tiny-99": "a job with that ID", c.submit(file, "workers.min=2"): "once it has succeeded"} {
		out, err := exec.CommandContext(c.context(), program("lockstep"), "serve", id, at, "--listen", "127.0.0.1:0").CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("serve %s: %v: %s", id, err, out)
		}
	}

	type answer struct {
		Model       string
		SHA256      string `json:"weights_sha256"`
		Predictions []map[string]any
	}
	want, got := answer{Model: job.Id, SHA256: job.WeightsSha256}, answer{}
	model, table := filepath.Join(dir, "m.safetensors"), filepath.Join(dir, "t.csv")
	lockstep(t, "download", job.Id, at, "--out", model)
	records, err := os.ReadFile(table)
	if err := errors.Join(err, json.Unmarshal([]byte(lockstep(t, "predict", model, "--records", table, "--format", "json")), &want.Predictions)); err != nil || len(want.Predictions) != 64 {
		t.Fatalf("%d predictions: %v", len(want.Predictions), err)
	}

	address := freeAddresses(t, 1)[0]
	c.start("serve", program("lockstep"), nil, "serve", job.Id, at, "--listen", address, "--threads", "1")
	c.until("the server is ready", func() bool {
		response, err := http.Get("http://" + address + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	c.kill("w1")
	c.kill("c1")
	response, err := http.Post("http://"+address+"/predict", "text/csv", bytes.NewReader(records))
	if err == nil {
		err = errors.Join(json.NewDecoder(response.Body).Decode(&got), response.Body.Close())
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-predict +serve)\n%s", err, diff)
	}
}
