package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestJobsOfAClusterAreRuns(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	d, c := newLoRADesk(t), newCluster(t, 1, 1)
	d.fails("runs export --mlflow mlruns"+c.flag(), "there are no runs in the cluster")
	d.run("submit job.yaml --watch --set seed=11" + c.flag())
	d.run("submit job.yaml --watch --set seed=12" + c.flag())

	// The second job has only just ended, and its results must already be there.
	for _, call := range [][]string{
		{"runs show tiny-2", "succeeded", "training loss", "seed: 12", "seed=12"},
		{"runs compare tiny-1 tiny-2", "seed", "11", "12", "training loss"},
		{"runs", "tiny-1", "tiny-2", "training loss", "seed=11"},
		{"runs --json --limit 1", `[{"id":"tiny-2"`},
		{"runs --name other", "none of the 2 runs in the cluster"},
		{"runs export --mlflow mlruns", "2 runs in mlruns"},
		{"runs export --tensorboard curves tiny-1", "1 run in curves"},
	} {
		out := d.run(call[0] + c.flag())
		for _, want := range call[1:] {
			if !strings.Contains(out, want) {
				t.Errorf("%s does not print %q:\n%s", call[0], want, out)
			}
		}
	}
	for pattern, want := range map[string]int{"mlruns/*/*/metrics": 2, "curves/*/events.*": 1, "curves/tiny-1/events.out.tfevents.*": 1} {
		if found, _ := filepath.Glob(d.path(pattern)); len(found) != want {
			t.Errorf("%s: got %v, want %d", pattern, found, want)
		}
	}
	d.fails("runs show nope"+c.flag(), `the cluster has no run "nope"`)
	d.fails("runs --runs mine"+c.flag(), "cannot be combined")

	// A cluster in the environment is read only by commands that would find nothing on this machine.
	check := func(cases map[string]string) {
		for line, want := range cases {
			cmd := exec.Command(program("lockstep"), strings.Fields(line)...)
			cmd.Dir, cmd.Env = d.dir, append(cmd.Environ(), "LOCKSTEP_COORDINATORS="+c.addresses[0], "LOCKSTEP_RUNS=mine")
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
				t.Errorf("%s: %v, want %q in:\n%s", line, err, want, out)
			}
		}
	}
	check(map[string]string{"runs": "tiny-1 ", "runs export --mlflow all": "2 runs in all", "runs --json": "add -c " + c.addresses[0]})
	d.run("train job.yaml --runs mine --workers 1")
	check(map[string]string{"runs compare tiny-1 tiny-2": "12", "runs export --mlflow all": "1 run in all"})
}
