package job

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const layersWithoutTraining = "name: a\ndata: {format: csv, train: t.csv, target: y}\nmodel: [{dense: 1}]\nloss: mse\n"

func TestScale(t *testing.T) {
	for set, want := range map[string]Scale{
		"scale.machines=8": {Machines: 8, Cores: 16, BitsPerSecond: 1e9, Latency: DefaultLatency},
		"scale={machines: 2, network: 2.5Mbit, latency: 50ms, cores: 4, adjust: [lr], planned: 2}": {
			Machines: 2, Cores: 4, BitsPerSecond: 2.5e6, Latency: 50 * time.Millisecond, Adjust: []string{"lr"}, Planned: 2},
	} {
		spec, err := Decode("job.yaml", []byte(layersWithoutTraining), []string{set})
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, *spec.Scale); diff != "" || spec.NeedsPlan() != (want.Planned == 0) {
			t.Errorf("%s: needs a plan: %v\n%s", set, spec.NeedsPlan(), diff)
		}
	}
}

func TestScaleProblems(t *testing.T) {
	for set, want := range map[string]string{
		"scale=null":                           `"global_batch" is missing`,
		"scale.network=1Gbit":                  `"machines" is missing`,
		"scale.machines=0":                     "scale.machines",
		"scale={machines: 2, network: fast}":   "such as 1Gbit",
		"scale={machines: 2, network: 1000}":   "scale.network",
		"scale={machines: 2, latency: -1ms}":   "such as 0.2ms",
		"scale={machines: 2, adjust: [model]}": "any of global_batch, lanes, lr, warmup, epochs",
	} {
		if _, err := Decode("job.yaml", []byte(layersWithoutTraining), []string{set}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", set, err, want)
		}
	}
}
