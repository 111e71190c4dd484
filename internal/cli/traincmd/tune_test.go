package traincmd

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/workflow/tuning"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The job file that a search writes finds its data, wherever it was written.
func TestWrittenJobFindsItsData(t *testing.T) {
	jobs, data := t.TempDir(), filepath.Join(t.TempDir(), "my data")
	for _, c := range []struct{ root, out, want string }{
		{"", filepath.Join(jobs, "job.best.yaml"), ""},
		{"", filepath.Join(data, "best.yaml"), " --data-root " + remedy.ShellWord(jobs)},
		{data, filepath.Join(jobs, "job.best.yaml"), " --data-root " + remedy.ShellWord(data)},
	} {
		command := tuneCommand{Tuning: tuning.Tuning{File: jobfile.File{Path: filepath.Join(jobs, "job.yaml"), DataRoot: c.root}, Out: c.out}}
		if got := command.rootFlag(); got != c.want {
			t.Errorf("data root %q, job file %s: flag %q, want %q", c.root, c.out, got, c.want)
		}
	}
}

// Variables that are meant for other commands do not change a search whose flags say that it is local.
func TestTuneStaysLocal(t *testing.T) {
	const local = "a search needs at least one"
	env := map[string]string{"LOCKSTEP_COORDINATORS": "127.0.0.1:7400", "LOCKSTEP_DETACH": "true"}
	for args, want := range map[string]string{"--workers 0": local, "--workers 0 -c 127.0.0.1:7400": "absent.yaml", "--workers 0 --detach": "--detach only", "--trials 2": "absent.yaml"} {
		cmd := NewTune(job.Reader{})
		config.Bind(cmd, func(name string) (string, bool) { value, ok := env[name]; return value, ok })
		cmd.SetArgs(append(strings.Fields(args), filepath.Join(t.TempDir(), "absent.yaml"))) // so nothing connects
		cmd.SetOut(new(strings.Builder))
		cmd.SetErr(new(strings.Builder))
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("tune %s: %v, want %q", args, err, want)
		}
	}
}

// The JSON of a trial has the metric's plain value, and keeps the released fields.
func TestTuneJSONHasPlainValues(t *testing.T) {
	command := tuneCommand{asJSON: true, Tuning: tuning.Tuning{Objective: search.Objective{Maximize: true}}}
	best := search.Trial{Outcome: search.Outcome{Result: -0.9}}
	baseline := search.Trial{Number: search.BaselineNumber, Outcome: search.Outcome{Result: -0.8}}
	var out strings.Builder
	if err := command.print(&out, &tuning.Result{Result: 0.9, Best: &best, Baseline: baseline, Trials: []search.Trial{best}}, nil); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`"best":{"name":"trial 1","value":0.9,"number":0,`,
		`"baseline":{"name":"baseline","value":0.8,"number":-1,`,
		`"trials":[{"name":"trial 1","value":0.9,`,
		`"result":0.9`, `"result":-0.9`, `"result":-0.8`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %s in %s", want, &out)
		}
	}
}
