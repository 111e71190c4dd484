package model_test

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

type object = map[string]any

const taskTable = `text,other,tags,some,a,b,c,class,hit,word,grade,price
w4,w5,a|b,b,1,1,0,2,1,match,3,-4
w6,w7,c,a,0,0,1,0,0,no match,0,9
w8,w9,b,b,0,1,0,1,1,match,2,2
`

// started returns a job on taskTable with the model in a folder, and its model before the first step.
func started(t *testing.T, dir, data string, overrides ...string) (*prepare.Job, *model.Model, error) {
	t.Helper()
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", taskTable)
	text := fmt.Sprintf("name: task\ndata: {format: csv, train: t.csv, %s}\nmodel: {pretrained: %q}\n", data, dir)
	j, err := prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), overrides))(t), root)
	if err != nil {
		return nil, nil, err
	}
	m := checked(model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}, model.Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return j, m, nil
}

// published opens a folder, and returns the notices too.
func published(t *testing.T, use prepare.Use) (m *model.Model, notices string) {
	t.Helper()
	use.Downloads.Notice = func(text string) { notices += text + "\n" }
	m = checked(model.OpenPretrained(t.Context(), use, model.Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return m, notices
}

// editTensors changes the weights in a folder.
func editTensors(t *testing.T, dir string, edit func([]safetensors.Tensor) []safetensors.Tensor) {
	path := filepath.Join(dir, "model.safetensors")
	tensors, _, err := safetensors.Read(strings.NewReader(string(checked(os.ReadFile(path))(t))))
	var file strings.Builder
	if err != nil || safetensors.Write(&file, edit(tensors), nil) != nil {
		t.Fatal("the weights cannot be edited:", err)
	}
	hubtest.Write(t, dir, "model.safetensors", file.String())
}

func exportedJSON(t *testing.T, m *model.Model, name string) (dir string, content object) {
	t.Helper()
	dir = t.TempDir()
	err := m.WriteHuggingFace(dir, model.HuggingFaceOptions{})
	if err != nil || json.Unmarshal(checked(os.ReadFile(filepath.Join(dir, name)))(t), &content) != nil {
		t.Fatal(name, err)
	}
	return dir, content
}

// classifier returns a BERT whose labels are not in alphabetical order.
func classifier(t *testing.T, problem any) string {
	dir := hubtest.Folder(t, "bert")
	hubtest.Edit(t, dir, "config.json", object{"id2label": object{"0": "c", "1": "a", "2": "b"}, "problem_type": problem})
	return dir
}

// reranker returns a BERT with one output.
func reranker(t *testing.T, config object) string {
	dir := hubtest.Folder(t, "bert")
	hubtest.Edit(t, dir, "config.json", object{"id2label": object{"0": "LABEL_0"}})
	hubtest.Edit(t, dir, "config.json", config)
	editTensors(t, dir, func(all []safetensors.Tensor) []safetensors.Tensor {
		for i, w := range all {
			if strings.HasPrefix(w.Name, "classifier.") {
				all[i].F32, w.Shape[0] = w.F32[:len(w.F32)/3], 1
			}
		}
		return all
	})
	return dir
}

func TestLossAndMetricsFollowTheTarget(t *testing.T) {
	const one, pair, keep = "columns: {text: text", "columns: {text: text, other: text", "model.output=labels"
	plain, multi, scorer := classifier(t, nil), classifier(t, "multi_label_classification"), reranker(t, nil)
	for _, c := range []struct{ dir, data, set, want, warning string }{
		{plain, "target: tags, " + one + ", tags: list}", "seed=1", "binary_cross_entropy micro_f1", ""},
		{plain, "target: tags, " + one + ", tags: list}", "loss=binary_cross_entropy", "binary_cross_entropy micro_f1", ""},
		{plain, "target: tags, " + one + ", tags: list}", "loss=mse", "mse", "scores instead of probabilities"},
		{plain, "target: [a, b], " + one + "}", "loss=binary_cross_entropy", "binary_cross_entropy micro_f1", ""},
		{plain, "target: [a, b], " + one + "}", "seed=1", "binary_cross_entropy micro_f1", ""},
		{plain, "target: class, " + one + "}", keep, "cross_entropy accuracy", ""},
		{multi, "target: tags, " + one + "}", keep, "binary_cross_entropy micro_f1", ""},
		{multi, "target: [a, b, c], " + one + "}", keep, "binary_cross_entropy micro_f1", ""},
		{scorer, "target: hit, " + pair + "}", keep, "binary_cross_entropy micro_f1", ""},
		{scorer, "target: hit, " + pair + ", hit: category}", keep, "binary_cross_entropy accuracy", ""},
		{scorer, "target: word, " + pair + ", word: category}", keep, "binary_cross_entropy accuracy", `the class "no match"`},
		{scorer, "target: word, positive: match, " + pair + ", word: category}", keep, "binary_cross_entropy accuracy", ""},
		{scorer, "target: grade, " + pair + "}", keep, "mse rmse mae", "no longer be logits"},
		{scorer, "target: price, " + pair + "}", keep, "mse rmse mae", ""},
		{reranker(t, object{"problem_type": "regression"}), "target: hit, " + pair + "}", keep, "mse rmse mae", ""},
	} {
		j, _, err := started(t, c.dir, c.data, c.set)
		if err != nil {
			t.Fatalf("%s, %s: %v", c.data, c.set, err)
		}
		got, warnings := j.Spec.Net.Loss.Kind, ""
		for _, metric := range j.Spec.Net.Metrics {
			got += " " + metric.Kind
		}
		for _, w := range j.Warnings() {
			if w.Field != "data.train" { // the table is small
				warnings += w.String()
			}
		}
		if got != c.want || !strings.Contains(warnings, c.warning) || (warnings == "") != (c.warning == "") {
			t.Errorf("%s, %s: %s with the warnings %q; want %s and %q", c.data, c.set, got, warnings, c.want, c.warning)
		}
	}
}

func TestPublishedLabelsKeepTheirOutputs(t *testing.T) {
	dir := classifier(t, "multi_label_classification")
	byName := func(m *model.Model) map[string]float64 {
		names, all := m.Outputs()[0].Labels, map[string]float64{}
		if names == nil {
			names = m.Outputs()[0].Columns
		}
		got, likely := checked(m.Predict("w4 w5"))(t)[0], []model.Class{}
		for i, p := range got.Values {
			if all[names[i]] = p; p > 0.5 {
				likely = append(likely, model.Class{Name: names[i], Probability: p})
			}
		}
		if diff := cmp.Diff(likely, got.Labels, cmpopts.SortSlices(func(a, b model.Class) bool { return a.Name < b.Name })); diff != "" || len(likely) == 0 {
			t.Errorf("labels of %v (-want +got)\n%s", all, diff)
		}
		return all
	}
	original, _ := published(t, prepare.Use{Model: dir})
	want := byName(original)
	for _, data := range []string{"target: tags, columns: {text: text, tags: list}", "target: some, columns: {text: text, some: list}", "target: [a, b, c], columns: {text: text}"} {
		_, m, err := started(t, dir, data, "model.output=labels")
		if err != nil {
			t.Fatal(data, err)
		}
		if diff := cmp.Diff(want, byName(m)); diff != "" || want["a"] == want["c"] {
			t.Errorf("%s (-published +job)\n%s", data, diff)
		}
		if _, config := exportedJSON(t, m, "config.json"); fmt.Sprint(config["id2label"], config["problem_type"]) != "map[0:c 1:a 2:b]multi_label_classification" {
			t.Errorf("%s: exported as %v, %v", data, config["id2label"], config["problem_type"])
		}
	}
	for _, data := range []string{"target: word, columns: {text: text, word: list}", "target: [a, b, hit], columns: {text: text}"} {
		if _, _, err := started(t, dir, data, "model.output=labels"); err == nil || !strings.Contains(err.Error(), "has the labels c, a, b") {
			t.Errorf("%s: %v", data, err)
		}
	}
}

func TestRerankerKeepsItsLogit(t *testing.T) {
	dir, pair := reranker(t, object{"sbert_ce_default_activation_function": "torch.nn.modules.linear.Identity"}), object{"text": "w4", "other": "w5"}
	score := func(m *model.Model) float64 {
		p := checked(m.Predict(pair))(t)[0]
		if p.Classes != nil {
			return p.Classes[1].Probability
		}
		return p.Values[0]
	}
	open := func(dir string) *model.Model {
		m, notices := published(t, prepare.Use{Model: dir, Text: []string{"text", "other"}})
		if notices != "" {
			t.Error(notices)
		}
		return m
	}
	want := 1 / (1 + math.Exp(-score(open(dir))))
	got := []float64{score(open(reranker(t, object{"sentence_transformers": object{"activation_fn": "torch.nn.modules.activation.Sigmoid"}})))}
	for _, kind := range []string{"number", "category"} {
		_, m, err := started(t, dir, "target: hit, columns: {text: text, other: text, hit: "+kind+"}", "model.output=labels")
		if err != nil {
			t.Fatal(kind, err)
		}
		folder, config := exportedJSON(t, m, "config.json")
		if got = append(got, score(m), score(open(folder))); len(config["id2label"].(object)) != 1 {
			t.Errorf("%s: the export has the labels %v", kind, config["id2label"])
		}
	}
	if diff := cmp.Diff([]float64{want, want, want, want, want}, got, cmpopts.EquateApprox(0, 1e-6)); diff != "" {
		t.Error(diff)
	}
}

func TestRegressionOfLabelsGivesNoProbabilities(t *testing.T) {
	_, m, err := started(t, classifier(t, nil), "target: tags, columns: {text: text, tags: list}", "loss=mse")
	if err != nil {
		t.Fatal(err)
	}
	o, p := m.Outputs()[0], checked(m.Predict("w4"))(t)[0]
	if _, config := exportedJSON(t, m, "config.json"); o.Labels != nil || p.Labels != nil || fmt.Sprint(o.Columns) != "[a b c]" || config["problem_type"] != "regression" {
		t.Errorf("%+v predicts %v, and is exported as %v", o, p.Labels, config["problem_type"])
	}
}

// transformers would add a random head to any weights that it finds at the top of the folder.
func TestPooledHeadDoesNotLookLikeAClassifierOfTransformers(t *testing.T) {
	for set, pooled := range map[string]bool{"seed=1": true, "model.pooling=none": false} {
		j, m, err := started(t, sentenceModel(t), "target: class, columns: {text: text, class: category}", set)
		if err != nil {
			t.Fatal(err)
		}
		dir, config := exportedJSON(t, m, "config.json")
		card := string(checked(os.ReadFile(filepath.Join(dir, "README.md")))(t))
		note := checked(model.CheckHuggingFace(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Plan}, model.HuggingFaceOptions{}))(t)
		for sign, classifies := range map[string]bool{"id2label": config["id2label"] != nil, "problem_type": config["problem_type"] != nil,
			"class": fmt.Sprint(config["architectures"]) == "[BertForSequenceClassification]", "card": strings.Contains(card, "pipeline_tag: text-classification"),
			"no note": !strings.Contains(note, "sentence-transformers"), "weights": len(checked(filepath.Glob(filepath.Join(dir, "*.safetensors")))(t)) > 0} {
			if classifies == pooled {
				t.Errorf("%s: %s says that transformers classifies: %v", set, sign, classifies)
			}
		}
	}
}

func TestColumnsThatPairsDoNotReadAreNamed(t *testing.T) {
	j, _, err := started(t, sentenceModel(t), "columns: {text: text, other: text, grade: ignore}")
	if err != nil {
		t.Fatal(err)
	}
	if notes := strings.Join(j.Notes(), "\n"); !strings.Contains(notes, `column "hit" is not used`) ||
		!strings.Contains(notes, "`--set data.target=hit`") || strings.Contains(notes, "grade") {
		t.Error(notes)
	}
}

func TestPublishedHeadIsEvaluatedOnItsTask(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", taskTable)
	for _, c := range []struct{ dir, target, want string }{
		{reranker(t, nil), "hit", "binary_cross_entropy"}, {reranker(t, nil), "price", "mse"},
		{classifier(t, "multi_label_classification"), "tags", "binary_cross_entropy"}, {classifier(t, "multi_label_classification"), "", "binary_cross_entropy"},
		{classifier(t, "regression"), "", "mse"}, {classifier(t, nil), "class", "cross_entropy"},
	} {
		m, _ := published(t, prepare.Use{Model: c.dir, Text: []string{"text", "other"}, Target: c.target, Labeled: filepath.Join(root, "t.csv")})
		if got := m.Job().Net.Loss.Kind; got != c.want {
			t.Errorf("target %q: %s, want %s", c.target, got, c.want)
		}
	}
}
