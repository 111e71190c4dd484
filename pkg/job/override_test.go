package job

import (
	"reflect"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	writtenJob = "name: a\nepochs: 1\nglobal_batch: 8\ndata: {format: csv, train: a.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: adam\n"
	openJob    = "name: a\ndata: {train: a.csv, target: y}\nmodel: auto\n"
)

func decodeWith(t *testing.T, text string, overrides ...string) *Spec {
	t.Helper()
	spec, err := Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		t.Fatalf("%q: %v", overrides, err)
	}
	return spec
}

func TestOverrideExpandsEveryShortField(t *testing.T) {
	places := map[string]string{"layer": "model[0]", "activation": "model[0]", "block": "model[0]", "metric": "metrics[0]", "augmentation": "augment[0]"}
	tested := 0
	for _, e := range (Reader{}).Catalogue() {
		short := shortField(nn.Field{Type: nn.TypeMapping, Fields: e.Fields}).Name
		if short == "" {
			continue
		}
		path, listed := places[e.Class]
		if !listed {
			path = e.Class
		}
		path += "." + e.Name

		ps := newProblems("job.yaml", nil)
		root := parse([]byte("{model: [{}], metrics: [{}], augment: [{}]}"), "", ps)
		Reader{}.override(root, []string{path + "=1", path + "." + short + "=2", path + ".other=3"}, ps)
		got := plain(root.find(path))
		if want := map[string]any{short: int64(2), "other": int64(3)}; ps.err() != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %v, want %v; %v", path, got, want, ps.err())
		}
		tested++
	}
	if tested < 30 {
		t.Errorf("only %d entries have a short field", tested)
	}
}

func TestOverrideReachesIntoShortForms(t *testing.T) {
	for _, c := range []struct{ given, set, want string }{
		{"optimizer={adam: 0.01}", "optimizer.adam.lr=0.1", "optimizer={adam: 0.1}"},
		{"optimizer={adam: 0.01}", "optimizer.adam.beta1=0.5", "optimizer={adam: {lr: 0.01, beta1: 0.5}}"},
		{"optimizer={adam: 0.01}", "optimizer.adam.lr=null", "optimizer={adam: {}}"},
		{"local_steps=4", "local_steps.outer_lr=0.5", "local_steps={steps: 4, outer_lr: 0.5}"},
		{"metrics=mae", "metrics[0]=rmse", "metrics=[rmse]"},
		{"augment={crop: 2}", "augment[0].crop.padding=3", "augment=[{crop: 3}]"},
		{"augment={crop: 2}", "augment.crop.padding=3", "augment={crop: 3}"},
		{"data.target=y", "data.target[0]=z", "data.target=[z]"},
		{"data.inputs={a: x}", "data.inputs.a[0]=z", "data.inputs={a: [z]}"},
		{"data.test=b.csv", "data.test.take=5", "data.test={path: b.csv, take: 5}"},
		{"loss={quantile: [0.1, 0.9]}", "loss.quantile.quantiles[0]=0.2", "loss={quantile: {quantiles: [0.2, 0.9]}}"},
		{"model=[{residual: [{dense: 4}]}]", "model[0].residual[0].dense.units=8", "model=[{residual: [{dense: 8}]}]"},
		{"model=[{residual: [{dense: 4}]}]", "model[0].residual.layers[0].dense.units=8", "model=[{residual: {layers: [{dense: 8}]}}]"},
	} {
		got, want := decodeWith(t, writtenJob, c.given, c.set).Canonical(), decodeWith(t, writtenJob, c.want).Canonical()
		if string(got) != string(want) {
			t.Errorf("%s, then %s:\n%s\nwant\n%s", c.given, c.set, got, want)
		}
	}
}

func TestOverrideReachesEveryFormOfAPretrainedModel(t *testing.T) {
	for _, model := range []string{"m", "{pretrained: m}", "{pretrained: m, rank: 2}", "{pretrained: {model: m}}", "[{pretrained: m}, dense]"} {
		for _, path := range []string{"model.mode", "model.pretrained.mode", "model[0].pretrained.mode"} {
			if p := decodeWith(t, openJob, "model="+model, path+"=frozen").Pretrained[0]; p.Model != "m" || p.Mode != "frozen" {
				t.Errorf("%s beside %s: got %+v", path, model, p)
			}
		}
	}
}

func TestOverrideWaitsForItsDefault(t *testing.T) {
	type object = map[string]any
	layers := Setting{"model", []any{object{"dense": 4}, "relu", "tanh", "dense"}}
	split := Setting{"data.validation", object{"fraction": 0.1}}
	for _, c := range []struct {
		overrides string
		chosen    Setting
		want      string
	}{
		{"data.validation.stratify=true", split, "{fraction: 0.1, stratify: true}"},
		{"data.validation.seed=1 data.validation.seed=2", split, "{fraction: 0.1, seed: 2}"},
		{"model[0].dense.units=5 model[0].dense.units=8 model[1]=null", layers, "[{dense: 8}, tanh, dense]"},
		{"model[0].dense.units=8 model=auto", layers, "[{dense: 4}, relu, tanh, dense]"},
		{"model.mode=full", Setting{"model", []any{object{"pretrained": "m"}}}, "[{pretrained: {model: m, mode: full}}]"},
		{"groups[0].lr_factor=2", Setting{"groups", []any{object{"match": "a"}}}, "[{match: a, lr_factor: 2}]"},
		{"scale.machines=2 local_steps.outer_lr=0.5", Setting{"local_steps", 4}, "{steps: 4, outer_lr: 0.5}"},
	} {
		sent := string(decodeWith(t, openJob+"epochs: 1\nglobal_batch: 8\nloss: mse\noptimizer: adam\n", strings.Fields(c.overrides)...).Canonical())
		received := decodeWith(t, sent)
		if again := string(received.Canonical()); again != sent {
			t.Errorf("%s: the canonical form\n%s\nbecomes\n%s", c.overrides, sent, again)
		}

		spec, err := received.With(c.chosen)
		if err != nil {
			t.Fatalf("%s: %v", c.overrides, err)
		}
		if got := spec.Copy(c.chosen.Path).Override(); got != c.chosen.Path+"="+c.want || takePaths(spec.source.root) != nil {
			t.Errorf("%s: got %s, want %s and nothing deferred", c.overrides, got, c.want)
		}
	}
}

func TestJobWithoutDefaultsDefersNothing(t *testing.T) {
	for set, want := range map[string]string{"groups[0].lr_factor=2": "the job has no groups", "data.test.seed=1": "no file is given"} {
		if _, err := Decode("job.yaml", []byte(writtenJob), []string{set}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", set, err, want)
		}
	}
}

func TestPathsInAJobFile(t *testing.T) {
	text := "optimizer.adam.lr: 0.5\n" + writtenJob + "model[0].dense.units: 3\n"
	got := decodeWith(t, text, "model[0].dense.units=4").Canonical()
	want := decodeWith(t, writtenJob, "optimizer.adam.lr=0.5", "model[0].dense.units=4").Canonical()
	if string(got) != string(want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	_, err := Decode("job.yaml", []byte(writtenJob+"data.heder: false\n"), nil)
	if err == nil || !strings.HasPrefix(err.Error(), `job.yaml:8:1: data: unknown field "heder"`) {
		t.Errorf("a misspelt path gives %v", err)
	}
}

func TestPathsOfOtherToolsGetExamples(t *testing.T) {
	for _, set := range []string{"model.3.dense=64"} {
		_, err := Decode("job.yaml", []byte(openJob), []string{set})
		if err == nil || !strings.Contains(err.Error(), "paths look like") {
			t.Errorf("%s: %v", set, err)
		}
	}
}
