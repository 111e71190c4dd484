package model_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const shortJob = `name: tiny
data: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}
model: hf://tiny/bert
`

// checked returns a function that fails the test on an error, as in checked(f())(t).
func checked[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// prepareTexts prepares a job on hubtest.Texts.
func prepareTexts(t *testing.T, text string, overrides ...string) *prepare.Job {
	t.Helper()
	dir := t.TempDir()
	hubtest.Write(t, dir, "texts.csv", hubtest.Texts(24))
	return checked(prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), overrides))(t), dir))(t)
}

// fineTune trains a plan of a job, and returns the model.
func fineTune(t *testing.T, j *prepare.Job, plan *nn.Plan) *model.Model {
	t.Helper()
	engine := checked(tensor.New(tensor.Config{Threads: 1}))(t)
	defer engine.Close()
	set := checked(dataset.Open(t.Context(), j.Spec.Data, j.Root, j.Train.Manifest, ""))(t)
	defer set.Close()
	var lanes []int
	for lane := range j.Spec.Lanes {
		lanes = append(lanes, lane)
	}
	trainer := checked(nn.NewTrainer(engine, plan, j.Rows(len(lanes)), len(lanes)))(t)
	trainer.Init()
	steps, _ := j.Length()
	for batches, step := set.BatchReader(j.Train.Dealer), 0; step < steps; {
		if err := trainer.Gradient(checked(batches.Read(lanes, step/j.StepsPerEpoch(), step%j.StepsPerEpoch()))(t), nil); err != nil {
			t.Fatal(err)
		}
		if !checked(trainer.Commit())(t).Repeat {
			step++
		}
	}
	m := checked(model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: trainer.ParamTensors()}, model.Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return m
}

func fileOf(t *testing.T, m *model.Model) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := m.WriteSafetensors(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestFineTunedModelFileNeedsNothingElse(t *testing.T) {
	hubtest.Serve(t, map[string]string{"tiny/bert": hubtest.Folder(t, "bert")})
	long := "w5" + strings.Repeat(" w11", 30) // longer than any training text
	for _, mode := range []string{"full", "lora", "frozen"} {
		j := prepareTexts(t, shortJob, "model.mode="+mode, "model.pooling=mean", "epochs=40", "optimizer.adamw.lr=0.03")
		trained, dir := fineTune(t, j, j.Plan), t.TempDir()
		hubtest.Write(t, dir, "m.safetensors", string(fileOf(t, trained)))
		hubtest.NewCache(t)
		m := checked(model.Open(filepath.Join(dir, "m.safetensors"), model.Options{Threads: 1}))(t)
		defer m.Close()
		texts := []any{"w4", long, "w5", "w6"}
		batch := checked(m.Predict(texts...))(t)
		for i, text := range texts {
			if alone := checked(trained.Predict(text))(t)[0]; !slices.Equal(alone.Classes, batch[i].Classes) {
				t.Errorf("%s, %q: %v alone before saving, %v in a batch after", mode, text, alone.Classes, batch[i].Classes)
			}
		}
		if got := []string{batch[0].Class, batch[2].Class, batch[3].Class}; mode != "frozen" && !slices.Equal(got, []string{"red", "green", "blue"}) {
			t.Errorf("%s has learned %v", mode, got)
		}
	}
}

func TestResolvedJobRepeatsFromAnotherCache(t *testing.T) {
	hubtest.Serve(t, map[string]string{"tiny/bert": hubtest.Folder(t, "bert")})
	first := prepareTexts(t, shortJob, "epochs=3")
	resolved, want := first.Spec.Canonical(), fileOf(t, fineTune(t, first, first.Plan))
	if !bytes.Contains(resolved, []byte("hf://tiny/bert@"+hubtest.Commit)) {
		t.Errorf("the commit is not pinned:\n%s", resolved)
	}
	hubtest.NewCache(t)
	again := prepareTexts(t, string(resolved))
	if !bytes.Equal(again.Spec.Canonical(), resolved) {
		t.Errorf("resolving changed\n%s\nto\n%s", resolved, again.Spec.Canonical())
	}
	if !bytes.Equal(fileOf(t, fineTune(t, again, again.Plan)), want) {
		t.Error("the resolved job gives another model file")
	}
	if again.Plan.Memory(24, 4) >= again.Inference.Memory(24, 4) || !bytes.Equal(fileOf(t, fineTune(t, again, again.Inference)), want) {
		t.Error("the plan for the longest text must be smaller than that for the model's limit, and give the same bits")
	}
}

func TestPretrainedLayersAmongOthers(t *testing.T) {
	j := prepareTexts(t, fmt.Sprintf(`name: mixed
data: {format: csv, train: texts.csv, target: [category, score], columns: {text: text, other: text, category: category}, inputs: {a: text, b: other}}
model:
  - pretrained: {model: %[1]q, name: left, from: a, mode: lora}
  - pretrained: {model: %[1]q, name: right, from: b, tie: left}
  - concat: {name: both, from: [left, right]}
  - dense: {name: color}
  - dense: {name: amount, from: both}
outputs: [{from: color, target: category, loss: cross_entropy}, {from: amount, target: score, loss: mse}]
epochs: 60
optimizer: {adamw: 0.02}
`, hubtest.Folder(t, "qwen2")))
	m := fineTune(t, j, j.Plan)
	p := checked(m.Predict(map[string]any{"text": "w6 w12 w12", "other": "w22"}))(t)[0]
	if p.Class != "blue" || math.Abs(p.Outputs[1].Values[0]-20) > 3 {
		t.Errorf("predicted %+v, want blue and 20", p.Outputs)
	}
	if bytes.Contains(fileOf(t, m), []byte(t.Name())) {
		t.Error("the model file has the path of the folder")
	}
}

// The ids in golden.json are written as words, so transformers' logits are known for these texts.
func TestPublishedLabelsKeepTheirOrder(t *testing.T) {
	dir, labels := hubtest.Folder(t, "distilbert"), []string{"sad", "angry", "happy"}
	hubtest.Edit(t, dir, "tokenizer.json", map[string]any{"post_processor": nil})
	hubtest.Edit(t, dir, "config.json", map[string]any{"id2label": map[string]any{"0": labels[0], "1": labels[1], "2": labels[2]}})
	var golden struct {
		IDs    [][]int `json:"input_ids"`
		Logits []float64
	}
	if err := json.Unmarshal(checked(os.ReadFile(filepath.Join(dir, "golden.json")))(t), &golden); err != nil {
		t.Fatal(err)
	}
	m := checked(model.OpenPretrained(t.Context(), model.Pretrained{Model: dir}, model.Options{Threads: 1}))(t)
	defer m.Close()
	named, numbered, loss := "label,text\n", "label,text\n", 0.0
	for r, ids := range golden.IDs {
		text := strings.NewReplacer("w2 ", "[CLS] ", "w3 ", "[SEP] ").Replace("w" + strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", " w") + " ")
		logits := golden.Logits[3*r:][:3]
		sum := math.Exp(logits[0]) + math.Exp(logits[1]) + math.Exp(logits[2])
		for i, c := range checked(m.Predict(text))(t)[0].Classes {
			if want := math.Exp(logits[i]) / sum; c.Name != labels[i] || math.Abs(c.Probability-want) > 1e-5 {
				t.Errorf("record %d: %v, want %s with %v", r, c, labels[i], want)
			}
		}
		class := 2 * (r % 2) // the data lacks one, and the others sort the other way round
		named, numbered = named+fmt.Sprintf("%s,%s\n", labels[class], text), numbered+fmt.Sprintf("%d,%s\n", class, text)
		loss += (math.Log(sum) - logits[class]) / float64(len(golden.IDs))
	}
	file := filepath.Join(dir, "labeled.csv")
	for _, table := range []string{named, numbered} {
		hubtest.Write(t, dir, "labeled.csv", table)
		m := checked(model.OpenPretrained(t.Context(), model.Pretrained{Model: dir, Labeled: file}, model.Options{Threads: 1}))(t)
		defer m.Close()
		if e := checked(m.EvaluateFiles(t.Context(), model.Files{Path: file}))(t); math.Abs(e.Loss-loss) > 1e-5 {
			t.Errorf("loss %v, want %v, for\n%s", e.Loss, loss, table)
		}
	}
	hubtest.Write(t, dir, "labeled.csv", named+"bored,w5\n")
	if _, err := prepare.Published(t.Context(), prepare.Use{Model: dir, Labeled: file}); err == nil || !strings.Contains(err.Error(), "has the labels sad, angry, happy") {
		t.Errorf("an unknown class gives %v", err)
	}
}

func TestEmbeddingsHaveTheModelsPoolingAndLength(t *testing.T) {
	dir := hubtest.Folder(t, "bert")
	hubtest.Edit(t, dir, "config.json", map[string]any{"architectures": []string{"BertModel"}})
	embed := func(text string, overrides ...string) model.Prediction {
		m := checked(model.OpenPretrained(t.Context(), model.Pretrained{Model: dir, Overrides: overrides}, model.Options{Threads: 1}))(t)
		defer m.Close()
		return checked(m.Predict(text))(t)[0]
	}
	mean, first := embed("w5 w6").Values, embed("w5 w6", "model.pooling=first", "model.normalize=true").Values
	hubtest.Write(t, dir, "modules.json", `[{"path": "", "type": "m.Transformer"}, {"path": "1_Pooling", "type": "m.Pooling"}, {"path": "2", "type": "m.Normalize"}]`)
	hubtest.Edit(t, dir, "1_Pooling/config.json", map[string]any{"pooling_mode_cls_token": true})
	hubtest.Edit(t, dir, "sentence_bert_config.json", map[string]any{"max_seq_length": 4})
	got := embed("w5 w6 w7 w8")
	if !slices.Equal(got.Values, first) || slices.Equal(mean, first) || len(mean) != 8 {
		t.Errorf("%v, want %v, the normalized first token of the truncated text", got.Values, first)
	}
	if len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0].Message, "6 tokens, and is truncated to 4") {
		t.Errorf("warnings %v", got.Warnings)
	}
}

// testdata/minilm.py wrote the golden file.
func TestHubMiniLMEmbedsAsSentenceTransformers(t *testing.T) {
	tier.From(t, tier.All) // downloads from the Hugging Face Hub
	var golden struct {
		Model      string
		Texts      []any
		Embeddings [][]float64
	}
	if err := json.Unmarshal(checked(os.ReadFile("testdata/minilm.json"))(t), &golden); err != nil {
		t.Fatal(err)
	}
	m := checked(model.OpenPretrained(t.Context(), model.Pretrained{Model: golden.Model}, model.Options{}))(t)
	defer m.Close()
	for i, p := range checked(m.Predict(golden.Texts...))(t) {
		tolerance := 1e-4 * slices.Max(golden.Embeddings[i])
		if !slices.EqualFunc(p.Values, golden.Embeddings[i], func(a, b float64) bool { return math.Abs(a-b) <= tolerance }) {
			t.Errorf("%.40q: %v, want %v", golden.Texts[i], p.Values[:4], golden.Embeddings[i][:4])
		}
	}
}
