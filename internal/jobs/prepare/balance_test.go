package prepare_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestBalancedClassWeights(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "x,kind,size\n"+strings.Repeat("1,no,S\n", 8)+strings.Repeat("2,1.5,L\n", 5)+strings.Repeat("3,007,S\n", 2))
	resolve := func(target, objective string) (*prepare.Job, error) {
		text := "name: j\ndata: {format: csv, train: t.csv, columns: {kind: category, size: category}, target: " + target + "}\n" + objective + "\noptimizer: sgd\nepochs: 1\nglobal_batch: 5\nlanes: 1\n"
		spec, err := job.Decode("job.yaml", []byte(text), nil)
		if err != nil {
			return nil, err
		}
		return prepare.Resolve(t.Context(), spec, root)
	}

	j, err := resolve("kind", "model: [dense]\nloss: {cross_entropy: {class_weights: balanced}}")
	if err != nil {
		t.Fatal(err)
	}
	// These are the results of sklearn.utils.compute_class_weight("balanced", …).
	want := map[string]float64{"no": 0.625, "1.5": 1, "007": 2.5}
	got := map[string]float64{}
	for name, weight := range j.Spec.Value("loss.cross_entropy.class_weights").(map[string]any) {
		switch weight := weight.(type) {
		case float64:
			got[name] = weight
		case int64:
			got[name] = float64(weight)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("weights (-want +got):\n%s", diff)
	}

	for want, c := range map[string][2]string{
		"expected balanced, or a list": {"kind", "model: [dense]\nloss: {cross_entropy: {class_weights: balance}}"},
		"only if the job has one target": {"[kind, size]", "model: [{dense: {name: a}}, {dense: {name: b}}]\n" +
			"outputs: [{from: a, target: kind, loss: {cross_entropy: {class_weights: balanced}}}, {from: b, target: size, loss: cross_entropy}]"},
	} {
		if _, err := resolve(c[0], c[1]); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
