package resolve

import (
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestNormalFormKeepsAnEditionOnlyIfItChangesTheNumerics(t *testing.T) {
	decode := func(edition string) *job.Spec {
		const text = "name: j\ndata: {format: csv, train: t.csv, target: y}\nmodel: [{dense: 1}]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
		spec, err := job.Decode("job.yaml", []byte(text), []string{"edition=" + edition})
		if err != nil {
			t.Fatal(err)
		}
		return spec
	}

	for _, c := range []struct {
		name, stated, chosen string
		ofVersion, want      int
	}{
		{"without effect", "14", "null", 14, 9},
		{"more than needed", "14", "10", 14, 10},
		{"as needed", "14", "14", 14, 14},
		{"declines edition 10", "9", "10", 14, 9},
		{"declines both", "9", "14", 14, 9},
		{"declines edition 14", "10", "14", 14, 13},
		{"declines it in another spelling", "12", "14", 14, 13},
		{"newer than the version", "14", "10", 10, 14},
		{"the numerics of the version", "13", "10", 10, 10},
	} {
		got, err := withNeededEdition(decode(c.stated), decode(c.chosen), c.ofVersion)
		if err != nil {
			t.Fatal(err)
		}
		if got.Edition != c.want {
			t.Errorf("%s: edition %d, want %d", c.name, got.Edition, c.want)
		}
	}
}
