package prepare_test

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// writeRecords writes small data for every task. No two records of a file are equal.
func writeRecords(t *testing.T, root string) {
	texts, numbers, series, chat := "text,other,category,score,tags,yes\n", "a,b,town,kind,y\n", "wind,rain\n", ""
	for i := range 40 {
		texts += fmt.Sprintf("w%d w%d w%d,w%d w%d,%s,%d,%s,%d\n", 4+i%3, 10+i%7, 20+i%11, 4+i%3, 20+i%13, []string{"red", "green", "blue"}[i%3], 10*(i%3), []string{"a", "a|b", "c"}[i%3], i%2)
		numbers += fmt.Sprintf("%d,%.2f,%s,%s,%d\n", 100+i*37%41, math.Sin(float64(i)), []string{"Ulm", "Bonn"}[i%2], []string{"x", "y", "z"}[i%3], 50+i*i%17)
		series += fmt.Sprintf("%.2f,%d\n", 5+3*math.Sin(float64(i)/3), i%4)
		chat += fmt.Sprintf(`{"prompt": "w%d w%d", "completion": "w%d"}`+"\n", 4+i%5, 10+i%9, 30+i%5)
		pixels, file := image.NewRGBA(image.Rect(0, 0, 12, 10)), new(bytes.Buffer)
		for j := range pixels.Pix {
			pixels.Pix[j] = byte(j*(i+3)%97+80*(i%2)) | byte(j%4/3*255)
		}
		noError(t, png.Encode(file, pixels))
		hubtest.Write(t, root, fmt.Sprintf("images/%d/%02d.png", i%2, i), file.String())
	}
	for name, content := range map[string]string{"texts.csv": texts, "numbers.csv": numbers, "series.csv": series, "chat.jsonl": chat,
		"text.txt": strings.Repeat("Many hands make light work. ", 12)} {
		hubtest.Write(t, root, name, content)
	}
}

// addBase copies a tiny pretrained model to the folder base.
func addBase(t *testing.T, root, family string) {
	dir := filepath.Join(root, "base")
	noError(t, os.CopyFS(dir, os.DirFS(hubtest.Folder(t, family))))
	hubtest.Edit(t, dir, "tokenizer_config.json", map[string]any{"eos_token": "[SEP]",
		"chat_template": "{% for m in messages %}w9 {{ m.content }} [SEP] {% endfor %}{% if add_generation_prompt %}w9 {% endif %}"})
}

// submit prepares a job as a cluster does: a coordinator resolves it, and a worker fits the text and
// the manifests that it gets. It returns both.
func submit(t *testing.T, root, text string, overrides ...string) (resolved, fitted *prepare.Job) {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(text), overrides)
	noError(t, err)
	resolved, err = prepare.Outline(t.Context(), spec, root)
	noError(t, err)
	if resolved.Start != nil {
		resolved.Spec.PinWeights(resolved.Start.SHA256)
	}
	spec, err = job.Decode("job", resolved.Spec.Canonical(), nil)
	noError(t, err)
	var data dataset.Manifests
	for name, s := range resolved.Splits() {
		*map[shard.Split]**shard.Manifest{shard.Train: &data.Train, shard.Test: &data.Test, shard.Validation: &data.Validation}[name], err = shard.Decode(s.Manifest.Encode())
		noError(t, err)
	}
	fitted, err = prepare.Fit(spec, root, data)
	noError(t, err)
	return resolved, fitted
}

// trainTo takes steps of a job, writes its model below the job's root, and returns its loss on the test data.
func trainTo(t *testing.T, j *prepare.Job, steps int, name string) float64 {
	t.Helper()
	engine, err := tensor.New(tensor.Config{Threads: 1})
	noError(t, err)
	defer engine.Close()
	lanes := make([]int, j.Spec.Lanes)
	for i := range lanes {
		lanes[i] = i
	}
	trainer, err := nn.NewTrainer(engine, j.Plan, j.Rows(len(lanes)), len(lanes))
	noError(t, err)
	trainer.Init()
	each := func(s *prepare.Split, steps int, do func(*nn.Batch)) {
		set, err := dataset.Open(t.Context(), j.Spec.Data, j.Root, s.Manifest, "")
		noError(t, err)
		defer set.Close()
		reader, perEpoch := set.BatchReader(s.Dealer), s.Dealer.StepsPerEpoch()
		for step := range steps {
			b, err := reader.Read(lanes, step/perEpoch, step%perEpoch)
			noError(t, err)
			do(b)
		}
	}
	each(j.Train, steps, func(b *nn.Batch) {
		for outcome := (nn.Outcome{Repeat: true}); outcome.Repeat; {
			noError(t, trainer.Gradient(b, nil))
			outcome, err = trainer.Commit()
			noError(t, err)
		}
	})
	trainer.ResetEval()
	heldOut := j.Test
	if heldOut == nil { // With early stopping, a tiny table has only a validation set.
		heldOut = j.Validation
	}
	each(heldOut, heldOut.Dealer.StepsPerEpoch(), func(b *nn.Batch) { noError(t, trainer.Evaluate(b)) })
	trainer.EvalStats()
	loss, _, err := trainer.EvalResult()
	noError(t, err)
	saveModel(t, j, trainer.ParamTensors(), name)
	return loss
}

func saveModel(t *testing.T, j *prepare.Job, weights []nn.Tensor, name string) {
	provenance, err := model.ProvenanceOf(j)
	noError(t, err)
	m, err := model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: weights, Provenance: provenance}, model.Options{Threads: 1})
	noError(t, err)
	defer m.Close()
	var file bytes.Buffer
	noError(t, m.WriteSafetensors(&file))
	hubtest.Write(t, j.Root, name, file.String())
}

// behavior holds the observable results of a model file.
type behavior struct {
	Loss    float64
	Classes []string
	Numbers []float64
	Text    string
}

// observe applies a model file to the whole training file of a job.
func observe(t *testing.T, j *prepare.Job, name, jobFile string) (b behavior) {
	t.Helper()
	m, err := model.Open(filepath.Join(j.Root, name), model.Options{Threads: 1, Job: jobFile})
	noError(t, err)
	defer m.Close()
	files := dataset.Files{Path: filepath.Join(j.Root, j.Spec.Data.Train.Path)}
	if j.Spec.Data.Format == "idx" {
		files = dataset.Files{Images: filepath.Join(j.Root, j.Spec.Data.Train.Images)}
	}
	e, err := m.EvaluateFiles(t.Context(), files)
	noError(t, err)
	switch b.Loss = e.Loss; {
	case j.Spec.Data.Format == "idx":
		return b
	case j.Spec.Data.Format == "language" || j.Spec.Data.Format == "text":
		b.Text, err = m.Generate("many hands", 4, model.Choice{})
		noError(t, err)
		return b
	case j.Spec.Contrastive():
		files.Path = filepath.Join(j.Root, "texts.csv") // by its column text
	}
	for p, err := range m.PredictFile(t.Context(), files.Path) {
		noError(t, err)
		b.Numbers = append(b.Numbers, p.Values...)
		for _, c := range p.Classes {
			b.Classes, b.Numbers = append(b.Classes, c.Name), append(b.Numbers, c.Probability)
		}
	}
	if len(b.Numbers) == 0 {
		t.Fatalf("%s predicts nothing", name)
	}
	return b
}

// alike allows for the rounding of merged adapters.
func alike(want, got any) string { return cmp.Diff(want, got, cmpopts.EquateApprox(1e-4, 1e-5)) }

// warningsOf returns the warnings of a job that contain a text.
func warningsOf(j *prepare.Job, text string) (fields []string) {
	for _, w := range j.Warnings() {
		if strings.Contains(w.Message, text) {
			fields = append(fields, w.Field)
		}
	}
	return fields
}
