package resolve_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// ownJobs returns a job for each way of resolving, on the files of newRoot.
func ownJobs() map[string]string {
	const (
		texts  = "data: {format: csv, train: texts.csv, validation: {fraction: 0.2}, target: category, columns: {text: text, category: category}}\n"
		digits = "data: {format: idx, train: {images: train-images-idx3-ubyte, labels: train-labels-idx1-ubyte}}\n" +
			"model: [flatten, {dense: 256}, relu, {dense: 256}, relu, dense]\nloss: cross_entropy\n"
	)
	return map[string]string{
		"table":      "data: {train: housing.csv, target: ocean_proximity}\n",
		"regression": "data: {train: housing.csv, target: median_house_value}\n",
		"encoder":    "data: {train: texts.csv, target: category, columns: {text: text}}\nmodel: {auto: {text_encoder: bert}}\n",
		"forecast":   "data: {train: seattle-weather.csv, target: temp_max, time: date, horizon: 3}\n",
		"photos":     "data: {train: photos}\n",
		"backbone":   "data: {format: images, train: photos}\nmodel: {pretrained: resnet, mode: full}\n",
		"texts":      texts + "model: bert\n",
		"chats":      "data: {train: many.jsonl}\nmodel: llama\n",
		"lora":       "data: {format: language, train: text.txt, length: 256}\nmodel: wide\n",
		"wide":       strings.Replace(texts, "texts.csv", "long.csv", 1) + "model: {pretrained: wide, mode: full}\ndrop_last: true\n",
		"muon":       digits + "optimizer: muon\nepochs: 10\nglobal_batch: 32\n",
		"planned":    digits + "scale: {machines: 4, cores: 1, network: 10Gbit}\n",
		"continued":  "data: {train: housing.csv}\nmodel: table.safetensors\n",
		"restarted":  "data: {train: housing.csv, target: ocean_proximity}\nstart: {weights: table.safetensors}\n",
		"retuned":    "data: {train: texts.csv}\nmodel: texts.safetensors\n",
	}
}

// allJobs returns ownJobs, and the examples with the files and models of newRoot.
func allJobs(t *testing.T) map[string]string {
	files, err := filepath.Glob("../../../examples/*/job.yaml")
	if len(files) == 0 {
		t.Fatal("no examples: ", err)
	}
	local := strings.NewReplacer("-ubyte.gz", "-ubyte", "hf://timm/resnet18.a1_in1k", "resnet",
		", intent: ignore", "", // The pairs of newRoot have no such column.
		"hf://sentence-transformers/all-MiniLM-L6-v2", "bert", "hf://HuggingFaceTB/SmolLM2-135M-Instruct", "llama")
	photos := []string{"data.train=photos", "data.test=photos", "start=null"}
	overrides := map[string][]string{
		"cifar10-resnet20": photos,
		"clothes":          photos,
		"clothes-resnet18": photos,
		"digits":           {"schedule.cosine.max_warmup=0.2"}, // The job is written for more records.
		"reviews":          {"data.train=reviews.csv", "data.test=reviews.csv"},
		"tool-calls":       {"data.template=null"},
	}

	jobs := ownJobs()
	for _, file := range files {
		text, err := os.ReadFile(file)
		noError(t, err)
		name := filepath.Base(filepath.Dir(file))
		jobs["examples/"+name] = string(decode(t, local.Replace(string(text)), append(overrides[name], "resolved=null")...).Canonical())
	}
	return jobs
}

func TestEmbeddingsExampleDoesNotWarnAboutItsColumns(t *testing.T) {
	text, err := os.ReadFile("../../../examples/embeddings/job.yaml")
	noError(t, err)
	root, pairs := newRoot(t), "question,similar,intent\n"
	for i := range 100 {
		pairs += fmt.Sprintf("question %d,answer %d,topic_%d\n", i, i, i%5)
	}
	noError(t, os.WriteFile(filepath.Join(root, "intents.csv"), []byte(pairs), 0o600))

	for _, w := range resolved(t, root, string(text), "model=bert", "data.train=intents.csv", "data.test=null").Warnings() {
		if w.Field == "data.columns.intent" {
			t.Error(w)
		}
	}
}

func decode(t *testing.T, text string, overrides ...string) *job.Spec {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(text), append([]string{"name=test"}, overrides...))
	noError(t, err)
	return spec
}

func resolved(t *testing.T, root, text string, overrides ...string) *prepare.Job {
	t.Helper()
	j, err := prepare.Resolve(t.Context(), decode(t, text, overrides...), root)
	noError(t, err)
	return j
}

func asResolved(t *testing.T, spec *job.Spec) job.Resolved {
	t.Helper()
	resolved, err := spec.Resolved()
	noError(t, err)
	return resolved
}
