package job

import (
	"bytes"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
)

func TestNormalForm(t *testing.T) {
	const base = "name: a\ndata: {format: csv, train: t.csv, target: t}\nmodel: [dense]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
	normal := func(line string) string {
		spec, err := Decode("job.yaml", []byte(base), strings.Split(line, "; "))
		if err == nil {
			spec, err = spec.Normalized(nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		return string(spec.Canonical())
	}

	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{"seed=3; steps=1_000", "steps=1e3; seed=0x3", true},
		{"optimizer={adam: 1}", "optimizer={adam: {beta1: 0.90, lr: 1.0}}", true},
		{"model=[{dense: 4}, {dropout: 0.5}]", "model=[{dense: {bias: true, units: 4.0}}, {dropout: {}}]", true},
		{"model=[{repeat: {stages: [{u: 4, name: s}], layers: [{dense: $u}]}}]", "model=[{repeat: {layers: [{dense: {units: $u}}], stages: [{name: s, u: 4.0}]}}]", true},
		{"metrics=mae; data.target=[t]; data.format=table", "metrics=[mae]; data.train={path: t.csv, skip: 0}", true},
		{"scale={machines: 2, network: 2500Mbit, latency: 200us}", "scale={network: 2.5Gbit, machines: 2}", true},
		{"model=[{conv2d: {filters: 4, kernel: [3, 3], stride: [2, 2]}}]", "model=[{conv2d: {filters: 4, stride: 2}}]", true},
		{"loss={quantile: {quantiles: [0.5], mean: false}}; optimizer.sgd.l1=-0.0", "loss={quantile: 0.5}", true},
		{"model=[{max_pool: {size: 3, stride: [3, 3]}}, {avg_pool: {stride: 2}}]", "model=[{max_pool: 3}, avg_pool]", true},
		{"data.target=08", `data.target="08"`, true},
		{"model=[{reshape: [3, 3]}]", "model=[{reshape: 3}]", false},
		{"data.target=[t, u]", "data.target=[u, t]", false},
		{"early_stop={}", "seed=0", false},
		{"groups=[{match: a, schedule: constant}]", "groups=[{match: a}]", false},
		{"loss=binary_cross_entropy; data.normalise_target=standard", "loss=binary_cross_entropy", false},
		{"loss=binary_cross_entropy; data.normalise_target=none", "loss=binary_cross_entropy", true},
	} {
		if a, b := normal(c.a), normal(c.b); (a == b) != c.equal {
			t.Errorf("%s gives\n%s\nand %s gives\n%s", c.a, a, c.b, b)
		}
	}
}

// checkOtherForms checks that a job reads the same from its portable text, and that its normal form is its own.
func checkOtherForms(t *testing.T, spec *Spec) {
	portable := jobtext.Portable(spec.Canonical())
	if again, err := Decode("job.yaml", portable, nil); err != nil || !bytes.Equal(again.Canonical(), spec.Canonical()) {
		t.Errorf("%s\nis another job than\n%s\n%v", portable, spec.Canonical(), err)
	}

	normal, err := spec.Normalized(nil)
	if err != nil {
		t.Fatalf("%s\nhas no normal form: %v", spec.Canonical(), err)
	}
	if again, err := normal.Normalized(nil); err != nil || !bytes.Equal(again.Canonical(), normal.Canonical()) {
		t.Errorf("the normal form\n%s\nis not its own: %v", normal.Canonical(), err)
	}
}
