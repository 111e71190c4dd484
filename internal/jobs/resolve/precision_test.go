package resolve_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	tunedLlama = "data: {format: language, train: text.txt, length: 256}\nmodel: {pretrained: ., mode: lora}\n"
	classifier = "data: {format: csv, train: texts.csv, target: label, columns: {text: text, label: category}}\nmodel: {pretrained: ., mode: lora}\n"
	ownGPT     = `data: {format: text, train: text.txt, length: 256}
model: [{embedding: 384}, {attention: {heads: 4, causal: true}}, {dense: 1536}, {dense: 384}, dense]
loss: cross_entropy
optimizer: adamw
epochs: 1
global_batch: 8
`
)

func llamaRoot(t *testing.T, width int, qwen2 bool) string {
	root, text := t.TempDir(), randommodel.Text(64)
	if err := (randommodel.Llama{Vocabulary: 512, Width: width, Inner: 4 * width, Layers: 2, Heads: 4, KVHeads: 4, Tied: true, Qwen2: qwen2}).Write(root); err != nil {
		t.Fatal(err)
	}
	hubtest.Write(t, root, "text.txt", randommodel.Text(64*256))
	hubtest.Write(t, root, "texts.csv", "text,label\n"+strings.Repeat("\""+text+"\",a\n\""+text+"\",b\n", 32))
	return root
}

func TestDefaultPrecision(t *testing.T) {
	tier.From(t, tier.CI)
	const convolutions = "{reshape: [256, 16, 24]}, {conv2d: {filters: 256, kernel: 1}}, {conv2d: {filters: 256, kernel: 1}}, {reshape: [256, 384]}"
	wide, narrow := llamaRoot(t, 384, false), llamaRoot(t, 192, false)
	qwen := llamaRoot(t, 384, true)
	for _, c := range []struct {
		name, root, text, sets string
		chosen                 bool
	}{
		{"LoRA", wide, tunedLlama, "", true},
		{"LoRA on few tokens", wide, tunedLlama, "data.length=32", true},
		{"full", wide, tunedLlama, "model.mode=full", true},
		{"partly frozen", wide, tunedLlama + "groups: [{match: '.*mlp.*', lr_factor: 0}]\n", "model.mode=full", true},
		{"full on few tokens", wide, tunedLlama, "model.mode=full data.length=32", true},
		{"a lane for each record", wide, classifier, "model.mode=full global_batch=32 lanes=32", true},
		{"too few rows for any layer", wide, tunedLlama, "model.mode=full data.length=8 global_batch=8", false},
		{"classifier", wide, classifier, "", true},
		{"narrow", narrow, tunedLlama, "", false},
		{"another family", qwen, tunedLlama, "", true},
		{"named", wide, tunedLlama, "precision=float32", false},
		{"named int8", wide, tunedLlama, "precision=int8", false},
		{"own layers", wide, ownGPT, "", true},
		{"own layers, narrow", wide, ownGPT, "model[0].embedding=256", false},
		{"own layers, named", wide, ownGPT, "precision=float32", false},
		{"own layers, partly frozen", wide, ownGPT + "groups: [{match: '2.*', lr_factor: 0}]\n", "", false},
		{"planned", wide, ownGPT, "scale.machines=2", true},
		{"planned before", wide, ownGPT, "scale.machines=2 scale.planned=2 resolved=true", false},
		{"planned without attention", wide, ownGPT, "scale.machines=2 model[1]=relu", false},
		{"mostly attention", wide, ownGPT, "scale.machines=1 data.length=4096 model[2]=relu model[3]=relu", true},
		{"convolutions", wide, strings.Replace(ownGPT, "{dense: 1536}", convolutions, 1), "scale.machines=2", false},
		{"another family in edition 9", qwen, tunedLlama, "edition=9", false},
	} {
		j := resolveScaled(t, c.root, decode(t, c.text, strings.Fields(c.sets)...))
		said := slices.ContainsFunc(j.Notes(), func(note string) bool { return strings.Contains(note, "--set precision=float32") })
		if j.Spec.Net.Mixed != c.chosen || said != c.chosen {
			t.Errorf("%s: mixed is %t, want %t; notes %q", c.name, j.Spec.Net.Mixed, c.chosen, j.Notes())
		}
		if !c.chosen {
			continue
		}
		for _, sets := range [][]string{nil, {"precision=null"}} { // as this release stores it, and as 0.6 did
			stored, err := job.Decode("stored.yaml", j.Spec.Text(), sets)
			if err != nil {
				t.Fatal(err)
			}
			if again := resolveScaled(t, c.root, stored).Spec.Canonical(); !bytes.Equal(again, stored.Canonical()) {
				t.Errorf("%s: the stored job\n%s\nbecomes\n%s", c.name, stored.Canonical(), again)
			}
		}
	}
}

func TestFrozenTransformersTrainInInt8(t *testing.T) {
	tier.From(t, tier.CI)
	wide, narrow, sensitive := llamaRoot(t, 384, false), llamaRoot(t, 192, false), llamaRoot(t, 384, false)
	addOutliers(t, sensitive)
	for _, c := range []struct{ name, root, sets, want string }{
		{"wide", wide, "", "int8_training"},
		{"named", wide, "precision=int8", "int8"},
		{"named float32", wide, "precision=float32", "float32"},
		{"narrow", narrow, "", "float32"},
		{"inaccurate in int8", sensitive, "", "float32"},
	} {
		j := resolveScaled(t, c.root, decode(t, classifier, strings.Fields("model.mode=frozen "+c.sets)...))
		if got := j.Spec.Value("precision"); got != c.want {
			t.Errorf("%s: the precision is %v, want %s; notes %q", c.name, got, c.want, j.Notes())
		}

		stored, err := job.Decode("stored.yaml", j.Spec.Text(), nil)
		noError(t, err)
		if again := resolveScaled(t, c.root, stored).Spec.Canonical(); !bytes.Equal(again, j.Spec.Canonical()) {
			t.Errorf("%s: the stored job\n%s\nbecomes\n%s", c.name, j.Spec.Canonical(), again)
		}
	}
}

// The jobs of PyTorch modules have start weights too.
func TestContinuedJobsKeepTheirPrecision(t *testing.T) {
	for _, text := range []string{ownJobs()["lora"], ownGPT} {
		if !resolve.LeavesPrecisionOpen(decode(t, text)) || resolve.LeavesPrecisionOpen(decode(t, text, "start.weights=old.safetensors")) {
			t.Errorf("the precision must be open only without start weights:\n%s", text)
		}
	}
}
