package provenance

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestResolveTakesFilesFromTheJobFileAndTheRestFromTheModel(t *testing.T) {
	p := &model.Provenance{Job: `name: model
data: {format: table, train: unnamed, target: y, columns: {y: category, id: ignore}, test: {fraction: 0.2, stratify: true}}
model: [dense: 7, dense]
loss: cross_entropy
optimizer: sgd
epochs: 1
global_batch: 8
`}
	for data, want := range map[string]string{
		"train: a.csv, target: y":                                       "train: a.csv, target: y, columns: {y: category, id: ignore}, test: {fraction: 0.2, stratify: true}}",
		"train: a.csv, target: y, test: {fraction: 0.2, seed: 3}":       "test: {fraction: 0.2, seed: 3, stratify: true}",
		"train: a.csv, target: y, test: b.csv, unknown: zero":           "test: b.csv, unknown: zero",
		"train: a.csv, target: y, columns: {y: category}, header: true": "columns: {y: category, id: ignore}",
		"train: a.csv, target: z":                                       "",
	} {
		given, err := job.Decode("job.yaml", []byte("name: a\nmodel: auto\ndata: {"+data+"}\n"), nil)
		if err != nil {
			t.Fatal(err)
		}
		spec, ok := Resolve(job.Reader{}, p, given)
		if ok != (want != "") {
			t.Errorf("%s: resolved is %v", data, ok)
		} else if ok && (!strings.Contains(string(spec.Canonical()), want) || !strings.Contains(string(spec.Canonical()), "dense: 7")) {
			t.Errorf("%s: got\n%s", data, spec.Canonical())
		}
	}
}
