package e2e

import (
	"encoding/json"
	"errors"
	"image"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/compat"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// TestReleasedJSONStays runs every command with --json, in all cases with different
// fields, calls every HTTP route, and compares the names of the fields, because programs read them.
func TestReleasedJSONStays(t *testing.T) {
	tier.From(t, tier.CI)
	var p printed
	runs := t.TempDir()
	t.Setenv("LOCKSTEP_RUNS", runs)
	p.onThisMachine(t)
	p.withModels(t)
	p.withRuns(t, runs)
	p.onCluster(t)
	p.withFaultyNodes(t)
	p.withTasks(t)
	p.asAdministrator(t)
	compat.Check(t, p.names)
}

// printed collects the names of fields in JSON output.
type printed struct{ names []string }

// run runs a command with --json and returns the last object that it prints. Commands may
// fail, because they describe failures in JSON, too.
func (p *printed) run(t *testing.T, command string, args ...string) (last map[string]any) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program("lockstep"), append(strings.Fields(command), append(args, "--json")...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	for _, value := range jsonValues(t, string(out)) {
		p.add(command, value)
		last, _ = value.(map[string]any)
	}
	if len(out) == 0 {
		t.Fatalf("%v printed nothing: %v\n%s", cmd, err, &stderr)
	}
	return last
}

// add adds the names in a value, each prefixed with those around it.
func (p *printed) add(place string, value any) {
	switch value := value.(type) {
	case []any:
		for _, v := range value {
			p.add(place, v)
		}
	case map[string]any:
		for name, v := range value {
			p.names = append(p.names, place+" "+name)
			if name != "step_seconds" { // which phases it lists depends on timing
				p.add(place+" "+name, v)
			}
		}
	}
}

func (p *printed) onThisMachine(t *testing.T) {
	bad := filepath.Join(t.TempDir(), "bad.yaml")
	if err := os.WriteFile(bad, []byte("nmae: x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.run(t, "version")
	p.run(t, "layers")
	p.run(t, "validate", bad)
	p.run(t, "validate", jobFile, "--set", "epochs=x")
	p.run(t, "bench gemm", "--runs", "1")
	p.run(t, "bench cores", jobFile, "--runs", "1", "--cores", "1,8")
	p.run(t, "bench train", "--runs", "1", "--model", "mlp")
	p.run(t, "bench allreduce", "--runs", "1", "--bytes", "64KiB", "--rate", "1Gbit", "--latency", "1ms")
	p.run(t, "bench predict", "--runs", "1", "--model", "mlp", "--workers", "2", "--rate", "1Gbit", "--latency", "1ms")
	p.run(t, "bench scale", "--runs", "1", "--model", "mlp", "--workers", "1,2", "--limit")
	p.run(t, "bench recovery", "--kills", "1", "--killed", "worker", "--workers", "2", "--coordinators", "1")
	p.run(t, "bench cluster", "--workers", "2", "--jobs", "1", "--kills", "1", "--measure", "1s")
	p.run(t, "example")
	p.run(t, "demo", "--set", "steps=2", "--workers", "1", "--out", filepath.Join(t.TempDir(), "digits.safetensors"))
}

func (p *printed) withModels(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	file("t.csv", "x,y\n"+strings.Repeat("1,2\n2,4\n3,6\n", 4))
	file("t.txt", strings.Repeat("tea, for two. ", 9))
	picture := file("photos/black/1.png", blackPicture(t))
	file("photos/other/1.png", blackPicture(t))
	small := "optimizer: sgd\nsteps: 1\nglobal_batch: 2\nlanes: 2\n"
	values := file("values.yaml", "name: values\n"+onValues+small)
	text := file("text.yaml", "name: text\n"+onText+small)
	photos := file("photos.yaml", "name: photos\ndata: {format: images, train: photos, size: 4}\nmodel: [flatten, {dense: 2}]\nloss: cross_entropy\n"+small)
	digits, model := filepath.Join(dir, "digits.safetensors"), filepath.Join(dir, "model.safetensors")

	p.run(t, "train", jobFile, "--set", "steps=2", "--out", digits)
	p.run(t, "train", jobFile, "--set", "steps=9", "--set", "optimizer.adam.lr=1e30", "--out", model) // fails
	p.run(t, "validate", jobFile, "--set", "start={weights: "+digits+"}")
	p.run(t, "eval", digits, "--job", jobFile)
	p.run(t, "predict", digits, "--job", jobFile, "--limit", "2")
	p.run(t, "predict", digits, "--job", jobFile, "--limit", "2", "--tally")
	p.run(t, "predict", digits, "--job", jobFile, "--limit", "2", "--top", "2")
	p.run(t, "explain", digits, "--job", jobFile, "--limit", "1", "--out", filepath.Join(dir, "why.png"))
	for _, job := range []string{jobFile, values, text, photos} {
		p.run(t, "data", job)
	}
	p.run(t, "tune", values, "--workers", "1", "--search", file("search.yaml", "search: {trials: 2, halving: false, fields: {seed: [1, 2]}}\n"))
	p.run(t, "train", values, "--set", "data.validation={fraction: 0.5}", "--set", "metrics=[mae]", "--out", model)
	p.run(t, "train", values, "--out", model)
	p.run(t, "predict", model, "--job", values, "--data", "train", "--limit", "2")
	p.run(t, "predict", model, "--records", file("new.csv", "id,x\na,1\nb,one\n"), "--keep", "id")
	p.run(t, "explain", model, "--records", filepath.Join(dir, "t.csv"))
	p.run(t, "explain", model, "--job", values, "--data", "train")
	p.run(t, "train", photos, "--out", model)
	p.run(t, "predict", model, "--job", photos, "--records", picture)
	p.run(t, "train", text, "--out", model)
	p.run(t, "generate", model, "--job", text, "--length", "3")
}

// withTasks adds what the tasks conclude from held-out records, and the commands that train a job again.
func (p *printed) withTasks(t *testing.T) {
	dir := unpackFrozen(t)
	model := filepath.Join(dir, "model.safetensors")
	for _, name := range []string{"auto-classes", "auto-quantiles", "auto-forecast", "auto-recommend", "auto-anomalies", "bert", "llama-answers", "sgd"} {
		file := filepath.Join(dir, name+".yaml")
		p.run(t, "train", file, "--workers", "1", "--out", model)
	}

	table := filepath.Join(dir, "flats.csv")
	p.run(t, "verify", model, "--set", "data.train="+table, "--workers", "1")
	p.run(t, "cv", filepath.Join(dir, "sgd.yaml"), "--folds", "2", "--workers", "1")
	p.run(t, "data", table, "--target", "rent")
	p.run(t, "validate", table, "--target", "rent", "--explain")
	p.run(t, "validate", filepath.Join(dir, "sgd.yaml"), "--machines", "2", "--network-latency", "5ms")
	p.run(t, "validate", filepath.Join(dir, "sgd.yaml"), "--machines", "2", "--set", "scale.adjust=[global_batch]") // has notes
}

// asAdministrator adds the commands of a cluster with certificates, and its searches.
func (p *printed) asAdministrator(t *testing.T) {
	h := newHomes(t, 1)
	h.serve("admin", "Ctrl-C", "up", "--listen", h.addresses[0], "--threads", "1")
	run := func(command string, args ...string) {
		out := h.run("admin", "", slices.Concat(strings.Fields(command), args, []string{"--json"})...)
		p.add(command, jsonValues(t, out))
	}

	run("token create", "--user", "ben")
	h.run("anna", "", "join", h.addresses[0], "--token", h.run("admin", "", "token", "create", "--user", "anna"))
	run("token list")
	run("whoami")
	run("cluster members")
	h.run("admin", "", "cluster", "revoke", "anna")
	run("cluster revoke")

	dir := unpackFrozen(t)
	search := filepath.Join(dir, "search.yaml")
	noError(t, os.WriteFile(search, []byte("search: {trials: 2, halving: false, fields: {seed: [1, 2]}}\n"), 0o600))
	run("tune", filepath.Join(dir, "sgd.yaml"), "--search", search, "-c", h.addresses[0])
	run("searches")
	run("searches", "sgd-search-1")
}

func blackPicture(t *testing.T) string {
	var out strings.Builder
	if err := png.Encode(&out, image.NewGray(image.Rect(0, 0, 4, 4))); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// withFaultyNodes adds the fields of `nodes` that a healthy cluster omits.
func (p *printed) withFaultyNodes(t *testing.T) {
	text, err := json.Marshal(jobjson.Nodes{
		Coordinators:     []jobjson.Coordinator{{Trouble: "x", Backlog: &jobjson.Backlog{Problem: "x"}}},
		Workers:          []jobjson.Worker{{Faulty: true, Unreachable: "x", Drained: true, Draining: true, Revoked: true, Incompatible: "x"}},
		JobsWithoutModel: []string{"x"},
		Upgrade:          &jobjson.Upgrade{},
	})
	if err != nil {
		t.Fatal(err)
	}
	p.add("nodes", jsonValues(t, string(text)))
	p.add("GET /api/nodes nodes", jsonValues(t, string(text)))
}

func (p *printed) onCluster(t *testing.T) {
	c := newCluster(t, 1, 1)
	at := []string{"-c", c.addresses[0]}
	submit := func(overrides ...string) string {
		args := append([]string{jobFile}, at...)
		for _, o := range overrides {
			args = append(args, "--set", o)
		}
		id, _ := p.run(t, "submit", args...)["job"].(string)
		return id
	}
	long := submit("steps=1000000") // runs until it is cancelled
	c.until("the job runs and has a durable checkpoint", func() bool {
		job, err := c.client.Job(c.context(), long)
		return err == nil && job.GetState() == pb.JobState_JOB_STATE_RUNNING && len(job.GetMembers()) > 0 &&
			slices.ContainsFunc(job.GetCheckpoints(), (*pb.Checkpoint).GetStored)
	})
	c.until("the worker reports its throughput", func() bool {
		return strings.Contains(lockstep(t, "workers", "--json", at[0], at[1]), "step_seconds")
	})
	p.run(t, "workers", at...)
	p.run(t, "nodes", at...)
	p.run(t, "jobs", at...)
	p.run(t, "cancel", append(at, long)...)
	p.run(t, "resume", append(at, long)...)
	p.run(t, "cancel", append(at, long)...)
	p.run(t, "watch", append(at, long)...)
	short := submit("steps=null", "epochs=2", "data.train.take=128", "data.test.take=64", "early_stop={patience: 1}")
	p.run(t, "watch", append(at, short)...)
	p.run(t, "jobs", append(at, short)...)
	p.run(t, "logs", append(at, short)...)
	p.run(t, "watch", append(at, submit("optimizer.adam.lr=1e30"))...) // fails
	lockstep(t, "data", "add", "set", jobFile, at[0], at[1])
	lockstep(t, "cluster", "limit", "anna", "--max-workers", "1", "--max-jobs", "1", at[0], at[1])
	p.run(t, "data list", at...)
	p.run(t, "cluster limit", at...)
	p.clusterRoutes(c, short, long)
}
