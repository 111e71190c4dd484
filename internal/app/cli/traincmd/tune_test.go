package traincmd

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/tuning"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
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
		search := tuneCommand{Tuning: tuning.Tuning{File: jobfile.File{Path: filepath.Join(jobs, "job.yaml"), DataRoot: c.root}, Out: c.out}}
		if got := search.rootFlag(); got != c.want {
			t.Errorf("data root %q, job file %s: flag %q, want %q", c.root, c.out, got, c.want)
		}
	}
}

// Variables that are meant for other commands do not change a search whose flags say that it is local.
func TestTuneStaysLocal(t *testing.T) {
	const local = "a search needs at least one"
	env := map[string]string{"LOCKSTEP_COORDINATORS": "127.0.0.1:7400", "LOCKSTEP_DETACH": "true"}
	for args, want := range map[string]string{"--workers 0": local, "--workers 0 -c 127.0.0.1:7400": "absent.yaml", "--workers 0 --detach": "--detach needs", "--trials 2": "absent.yaml"} {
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
