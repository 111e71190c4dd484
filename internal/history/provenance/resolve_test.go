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

func TestResolveIgnoresNothingThatTheJobFileStates(t *testing.T) {
	const (
		training = "optimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
		forecast = training + `name: model
data: {format: series, train: unnamed, target: y, horizon: [1, 3], window: 4, columns: {y: number, x: number}}
model: [flatten, dense]
loss: {quantile: {mean: true, quantiles: [0.1, 0.9]}}
`
		tuned = training + `name: model
data: {format: csv, train: unnamed, target: y}
model: [{pretrained: {model: "hf://a/b", pooling: mean, mode: full, output: head,
  config: '{"model_type": "bert", "hidden_size": 8, "num_attention_heads": 2, "intermediate_size": 8, "vocab_size": 9, "num_hidden_layers": 1}'}}]
loss: mse
`
		auto = "{name: a, model: auto, data: {format: series, train: a.csv, target: y, horizon: 3}}"
	)
	continued := forecast + "start: {weights: unnamed, sha256: " + strings.Repeat("a", 64) + "}\n"
	for _, c := range []struct{ recorded, given, set, want string }{
		{forecast, auto, "data.columns.x=number", "horizon: [1, 3]"},
		{forecast, auto, "data.horizon=[1, 3]", "horizon: [1, 3]"},
		{forecast, auto, "loss={quantile: {quantiles: [0.1, 0.9]}}", "mean: true"},
		{forecast, auto, "loss=mae", "loss: mae"},
		{forecast, auto, "data.horizon=5", ""},
		{forecast, auto, "data.columns.x=ignore", ""},
		{forecast, auto, "start.weights=model.safetensors", ""},
		{continued, auto, "start.weights=model.safetensors", "start: {weights: model.safetensors}"},
		{tuned, `{name: a, model: [pretrained: {model: "hf://a/b"}], data: {format: csv, train: a.csv, target: y}}`, "model[0].pretrained.pooling=max", "pooling: max, mode: full"},
	} {
		given, err := job.Decode("job.yaml", []byte(c.given), []string{c.set})
		if err != nil {
			t.Fatal(err)
		}
		spec, ok := Resolve(job.Reader{}, &model.Provenance{Job: c.recorded}, given)
		if ok != (c.want != "") {
			t.Errorf("%s: resolved is %v", c.set, ok)
		} else if ok && !strings.Contains(string(spec.Canonical()), c.want) {
			t.Errorf("%s: got\n%s", c.set, spec.Canonical())
		}
	}
}
