package e2e

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/workflow/jobbench"
)

// TestUnequalMachinesAreFound checks that --machines all and bench job find a slow link and a slow machine. Labels
// pair the worker "normal" with each of the others. The contrasts are strong, so that a busy host does not hide them.
func TestUnequalMachinesAreFound(t *testing.T) {
	needsNamespaces(t)
	lockstep := startUnequalMachines(t, []unequalMachine{
		{id: "normal", labels: "equal,link,cpu", rate: "50mbit", cores: 1},
		{id: "twin", labels: "equal", rate: "50mbit", cores: 1},
		{id: "narrow", labels: "link", rate: "10mbit", cores: 1},
		{id: "weak", labels: "cpu", rate: "50mbit", cores: 0.03},
	})

	for label, wanted := range map[string][]string{
		"equal": {"50 Mbit/s (probed)", "{machines: 2, network: 50Mbit"},
		"link":  {"10 Mbit/s (probed)", "{machines: 2, network: 10Mbit"},
		"cpu":   {"1 worker far below the median speed: weak (", "{machines: 2, ", "speeds: ["},
	} {
		_, notes := lockstep("validate", jobFile, "--resolved", "--machines", "all", "--set", "workers.labels="+label)
		t.Logf("%s: %s", label, notes)
		for _, want := range wanted {
			if !strings.Contains(notes, want) {
				t.Errorf("%s: --machines all does not say %q", label, want)
			}
		}
	}
	_, notes := lockstep("validate", jobFile, "--machines", "all", "--resolved", "--set", "workers.labels=cpu", "--set", `version="0.9"`)
	if !strings.Contains(notes, "{machines: 1, ") {
		t.Errorf("a job of version 0.9 does not leave out the slow worker: %s", notes)
	}

	// measure returns the trial on both workers with a label.
	measure := func(label, model string) jobbench.Trial {
		out, _ := lockstep("bench", "job", jobFile, "--json", "--steps", "8", "--set", "workers.labels="+label, "--set", "model="+model,
			"--set", "global_batch=128", "--set", "lanes=2")
		t.Logf("%s: %s", label, out)
		var r jobbench.Report
		if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.Trials) != 2 || !r.HashesAgree || r.Busy {
			t.Fatalf("%s: want two trials with one hash, on an idle cluster: %v", label, err)
		}
		return r.Trials[1]
	}
	const (
		sends    = "[flatten, {dense: 512}, relu, {dense: 10}]"
		computes = "[{conv2d: {filters: 32, kernel: 3}}, relu, {conv2d: {filters: 32, kernel: 3}}, relu, max_pool, max_pool, max_pool, flatten, {dense: 10}]"
	)
	if fast, slow := measure("equal", sends), measure("link", sends); slow.Limit != jobbench.Link ||
		slow.LinkSeconds < 2*fast.LinkSeconds || slow.EstimatedStepSeconds < 2*fast.EstimatedStepSeconds {
		t.Error("bench job does not find the slow link")
	}
	if got := measure("cpu", computes); got.Limit != jobbench.Straggler || got.Straggler != "weak" {
		t.Error("bench job does not find the straggler")
	}
	if jobs, _ := lockstep("jobs", "--json"); strings.Contains(jobs, "bench-") {
		t.Errorf("jobs remain: %s", jobs)
	}
}

// unequalMachine is a worker with the rate at which it sends, and its CPU quota.
type unequalMachine struct {
	id, labels, rate string
	cores            float64
}

// startUnequalMachines starts a cluster in network namespaces, and returns a function that runs a command against it.
func startUnequalMachines(t *testing.T, machines []unequalMachine) func(args ...string) (stdout, stderr string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	network, err := netns.New(len(machines))
	check(err)
	t.Cleanup(func() { check(network.Close()) })

	c, leader := &cluster{t: t, dir: t.TempDir(), procs: map[string]*exec.Cmd{}}, network.Switch.Address+":7400"
	defer t.Cleanup(c.stop) // registered last, so it runs before the groups are closed
	daemon := func(h netns.Host, kind, id string, flags ...string) []string {
		return append([]string{"--net=/var/run/netns/" + h.Namespace, program("lockstep"), kind,
			"--insecure", "--id", id, "--listen", h.Address + ":7400", "--data-dir", filepath.Join(c.dir, id)}, flags...)
	}
	c.start("c", "nsenter", nil, daemon(network.Switch, "coordinator", "c")...)

	command := func(args ...string) *exec.Cmd {
		return network.Switch.Command(t.Context(), program("lockstep"), append(args, "-c", leader)...)
	}
	for i, m := range machines {
		h := network.Hosts[i]
		check(h.Command(t.Context(), "tc", "qdisc", "add", "dev", netns.Interface, "root", "tbf", "rate", m.rate, "burst", "64k", "limit", "2m").Run())
		group, err := h.NewGroup()
		check(err)
		t.Cleanup(func() { check(group.Close()) })
		check(group.Throttle(m.cores))

		// "ip netns exec" would mount another /sys, in which the worker cannot read its quota.
		enter := []string{"-c", `echo $$ >"$0" && exec nsenter "$@"`, group.Procs()}
		worker := daemon(h, "worker", m.id, "--coordinators", leader, "--threads", "1", "--label", m.labels)
		c.start(m.id, "sh", nil, append(enter, worker...)...)

		// Workers that measure their speed at once may share a core, and one would seem slow.
		c.until(m.id+" joins", func() bool {
			time.Sleep(500 * time.Millisecond)    // each look starts a process
			out, _ := command("workers").Output() // there may be no leader yet
			return strings.Contains(string(out), m.id)
		})
	}
	return func(args ...string) (string, string) {
		t.Helper()
		var stderr strings.Builder
		cmd := command(args...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, &stderr)
		}
		return string(out), stderr.String()
	}
}
