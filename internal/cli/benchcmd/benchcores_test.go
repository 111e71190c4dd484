//go:build linux || darwin

package benchcmd

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func benchCores(t *testing.T, args ...string) (string, error) {
	var out strings.Builder
	cmd := newBenchCores(job.Reader{})
	cmd.SetArgs(append([]string{"../../../examples/digits/job.yaml", "--set", "data.train.take=256", "--runs", "1"}, args...))
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestCoresPrintsALineForEachCount(t *testing.T) {
	out, err := benchCores(t, "--cores", "64,1,64", "--json")
	lines := strings.Split(strings.TrimSpace(out), "\n")
	if err != nil || len(lines) != 2 {
		t.Fatalf("%v: %s", err, out)
	}
	for i, cores := range []float64{1, 64} {
		var line map[string]any
		if err := json.Unmarshal([]byte(lines[i]), &line); err != nil || line["cores"] != cores || line["simulated_speedup"] == nil || cores == 1 && line["measured_speedup"] != 1.0 {
			t.Errorf("%v: %s", err, lines[i])
		}
	}
	if out, err = benchCores(t, "--cores", "8"); err != nil || !strings.Contains(out, "On 8 simulated cores") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestCoresRefusesBadCounts(t *testing.T) {
	for _, args := range [][]string{{"--cores", "0"}, {"--cores", "1,257"}, {"--runs", "0"}} {
		if _, err := benchCores(t, args...); err == nil || !strings.Contains(err.Error(), args[0]) {
			t.Errorf("%v: %v", args, err)
		}
	}
}
