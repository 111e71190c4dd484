package e2e

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These are the data sections of the fine-tuning jobs; writeFineTuningData makes their files.
const (
	labeledTexts  = "{format: csv, train: train.csv, target: tone, columns: {text: text, tone: category}, missing: zero, length: 24}"
	labeledPairs  = "{format: csv, train: train.csv, target: votes, columns: {text: text, tone: text}, missing: drop, length: 24}"
	matchingPairs = "{format: csv, train: train.csv, columns: {text: text, tone: text}, missing: drop, length: 24}"
	labeledImages = "{format: images, train: images, size: 24}"
	plainText     = "{format: language, train: train.txt, length: 12}"
	taggedWords   = "{train: train.conll, length: 16}"
	conversations = "{format: language, train: chat.jsonl}"
	scoredChats   = "{format: language, train: chat.jsonl, test: chat.jsonl}"
)

// fineTuning is a job with a tiny model of internal/models/pretrained/testdata.
type fineTuning struct {
	model, mode, data string
	// bfloat16 converts the model's weights first.
	bfloat16 bool
	// adapter names a PEFT adapter of the model, which the job continues.
	adapter string
}

// fineTunings returns every family in each of its modes, in groups that share a cluster. A frozen
// language model has nothing to train unless it classifies, and ResNets have no layers for LoRA.
func fineTunings() map[string][]fineTuning {
	return map[string][]fineTuning{
		"bert": {
			{model: "bert", mode: "full", data: labeledPairs},
			{model: "bert", mode: "lora", data: matchingPairs},
			{model: "bert", mode: "frozen", data: labeledTexts},
			{model: "bert", mode: "full", data: taggedWords},
			{model: "distilbert", mode: "frozen", data: taggedWords},
			{model: "distilbert", mode: "full", data: labeledTexts},
			{model: "distilbert", mode: "lora", data: labeledTexts},
			{model: "distilbert", mode: "frozen", data: labeledTexts, bfloat16: true},
		},
		"roberta": {
			{model: "roberta", mode: "full", data: labeledTexts},
			{model: "roberta", mode: "lora", data: labeledPairs},
			{model: "roberta", mode: "frozen", data: labeledTexts},
			{model: "roberta", mode: "lora", data: taggedWords},
			{model: "xlm-roberta", mode: "full", data: matchingPairs},
			{model: "xlm-roberta", mode: "lora", data: labeledTexts},
			{model: "xlm-roberta", mode: "frozen", data: labeledPairs},
		},
		"encoders": {
			{model: "mpnet", mode: "full", data: labeledTexts},
			{model: "mpnet", mode: "lora", data: matchingPairs},
			{model: "mpnet", mode: "frozen", data: labeledTexts},
			{model: "embeddinggemma", mode: "full", data: matchingPairs},
			{model: "modernbert", mode: "full", data: labeledPairs},
			{model: "modernbert", mode: "lora", data: labeledTexts},
			{model: "modernbert", mode: "frozen", data: labeledTexts},
		},
		"images": {
			{model: "dinov2", mode: "full", data: labeledImages},
			{model: "dinov2", mode: "lora", data: labeledImages},
			{model: "dinov2", mode: "frozen", data: labeledImages},
			{model: "resnet", mode: "full", data: labeledImages},
			{model: "resnet", mode: "frozen", data: labeledImages},
			{model: "timm-resnet", mode: "full", data: labeledImages},
			{model: "timm-resnet", mode: "frozen", data: labeledImages},
			{model: "vit", mode: "full", data: labeledImages},
			{model: "vit", mode: "lora", data: labeledImages},
			{model: "vit", mode: "frozen", data: labeledImages},
		},
		"decoders": {
			{model: "gpt2", mode: "full", data: plainText},
			{model: "gpt2", mode: "lora", data: plainText},
			{model: "gpt2", mode: "frozen", data: labeledTexts},
			{model: "llama", mode: "full", data: conversations, bfloat16: true},
			{model: "llama", mode: "lora", data: scoredChats, bfloat16: true},
			{model: "llama", mode: "lora", data: plainText, adapter: "attention"},
			{model: "llama", mode: "frozen", data: labeledTexts, bfloat16: true},
			{model: "qwen2", mode: "full", data: conversations},
			{model: "qwen3", mode: "lora", data: plainText},
			{model: "mistral", mode: "full", data: plainText},
			{model: "smollm3", mode: "lora", data: conversations},
			{model: "gemma3", mode: "full", data: scoredChats},
			{model: "gemma3-multimodal", mode: "lora", data: conversations},
			{model: "gemma4", mode: "full", data: plainText},
			{model: "gemma4-e", mode: "lora", data: conversations, bfloat16: true},
			{model: "qwen3.5", mode: "lora", data: conversations, bfloat16: true},
			{model: "qwen3.5-text", mode: "full", data: plainText},
			{model: "phi4-mini", mode: "lora", data: conversations},
			{model: "qwen2", mode: "frozen", data: labeledTexts},
		},
	}
}

// TestOneHashWithPretrainedModels fine-tunes, with dropout, on clusters that cannot read the
// model's folder.
func TestOneHashWithPretrainedModels(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	for name, jobs := range fineTunings() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newMixedCluster(t, withoutFiles(t))
			for _, f := range jobs {
				t.Run(f.model+" "+f.mode, func(t *testing.T) { f.run(c.in(t)) })
			}
		})
	}
}

func (f fineTuning) run(c mixedCluster) {
	t := c.t
	dir := t.TempDir()
	writeFineTuningData(t, dir)
	f.writeModel(t, filepath.Join(dir, "model"))
	file, out := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "out.safetensors")
	text := fmt.Sprintf("name: tiny\ndata: %s\nmodel: {pretrained: ./model, mode: %s}\n", f.data, f.mode)
	if f.adapter != "" {
		noError(t, os.CopyFS(filepath.Join(dir, "adapter"), os.DirFS("../../models/pretrained/testdata/adapters/"+f.adapter)))
		text = strings.Replace(text, "./model", "./adapter, base: ./model", 1)
	}
	if f.data == scoredChats {
		text += "score_answers: 12\n"
	}
	noError(t, os.WriteFile(file, []byte(text), 0o600))
	job := c.oneHash(file, "global_batch=16", "lanes=4")
	if said, err := c.lockstep("download", job.GetId(), "--out", out); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	if checkModel(t, out, job); f.data == scoredChats {
		c.checkAnswers(job, file, out)
	}
	tensors, _, _, err := checkpoint.LoadModelBF16(out)
	noError(t, err)
	trained, isNew := 0, regexp.MustCompile(`\.lora_|^(classifier|pre_classifier|pooler|score|fc|head)\.`)
	for _, tensor := range tensors {
		switch widened := len(tensor.Shape) == 1 || strings.Contains(tensor.Name, "position_embeddings") || strings.Contains(tensor.Name, ".conv1d."); { // see nn.Plan.StartFrom
		case f.mode == "full" || isNew.MatchString(tensor.Name):
			trained += len(tensor.F32)
		case f.bfloat16 && !widened && tensor.BF16 == nil:
			t.Errorf("the model file has the frozen matrix %s as float32, not as bfloat16", tensor.Name)
		}
	}
	if f.mode != "full" {
		c.checkCheckpointSize(job, trained)
	}
}

// checkAnswers requires that the workers have scored the answers of both models as eval does, and that the model quotes none.
func (c mixedCluster) checkAnswers(job *pb.Job, file, model string) {
	table := regexp.MustCompile(`(?s)\d+ answers +start +model\n.*\nweights sha256`)
	watched, err := c.lockstep("watch", job.GetId())
	noError(c.t, err)
	evaluated := lockstep(c.t, "eval", model, "--job", file, "--answers", "12")
	if got := table.FindString(watched); got == "" || got != table.FindString(evaluated) {
		c.t.Errorf("watch:\n%s\neval:\n%s", watched, evaluated)
	}
	if content := readFile(c.t, model); !strings.Contains(content, "exact_match") || strings.Contains(content, "expected") || !strings.Contains(evaluated, "changed: ") {
		c.t.Error("the model file lacks the scores or has the answers that changed, or none has changed")
	}
}

// checkCheckpointSize requires that a job's last checkpoint has the given number of trained
// parameters, Adam's two moments for each, and no other weights. Batch normalization's running
// statistics are not weights, and every checkpoint has them.
func (c mixedCluster) checkCheckpointSize(job *pb.Job, trained int) {
	files, err := filepath.Glob(filepath.Join(c.dir, "w2", "checkpoints", job.GetId()+".*", "*.safetensors"))
	if err != nil || len(files) == 0 {
		c.t.Fatalf("no checkpoint: %v", err)
	}
	state, err := checkpoint.Load(files[len(files)-1])
	noError(c.t, err)
	size, names := 0, []string{}
	for _, tensor := range state.Tensors {
		if !strings.Contains(tensor.Name, ".running_") {
			size, names = size+4*len(tensor.F32)+2*len(tensor.BF16), append(names, tensor.Name)
		}
	}
	if want := 3 * 4 * trained; size != want || trained == 0 {
		c.t.Errorf("the checkpoint has %d bytes of weights and moments, want %d for %d trained parameters: %v", size, want, trained, names)
	}
}

// writeModel copies the tiny model to a folder, adds a tokenizer of letters, and turns on all dropout.
func (f fineTuning) writeModel(t *testing.T, dir string) {
	noError(t, os.CopyFS(dir, os.DirFS("../../models/pretrained/testdata/"+f.model)))
	if f.data != labeledImages {
		noError(t, os.CopyFS(dir, os.DirFS("../../data/dataset/testdata/letters")))
	}
	config := filepath.Join(dir, "config.json")
	noDropout := regexp.MustCompile(`(dropout(_prob)?"): 0\.0\b`)
	noError(t, os.WriteFile(config, []byte(noDropout.ReplaceAllString(readFile(t, config), "$1: 0.1")), 0o600))
	if f.bfloat16 {
		truncateToBF16(t, filepath.Join(dir, "model.safetensors"))
	}
}

// truncateToBF16 rewrites a safetensors file with the upper halves of its numbers.
func truncateToBF16(t *testing.T, file string) {
	tensors, metadata, err := safetensors.Read(strings.NewReader(readFile(t, file)))
	noError(t, err)
	for i, tensor := range tensors {
		tensors[i].F32 = nil
		for _, x := range tensor.F32 {
			tensors[i].BF16 = append(tensors[i].BF16, uint16(math.Float32bits(x)>>16))
		}
	}
	var out bytes.Buffer
	noError(t, safetensors.Write(&out, tensors, metadata))
	noError(t, os.WriteFile(file, out.Bytes(), 0o600))
}

// writeFineTuningData writes a table, a text, conversations, tagged words and images to a folder.
func writeFineTuningData(t *testing.T, dir string) {
	files := map[string][]byte{}
	for _, name := range []string{"train.csv", "train.txt"} {
		files[name] = []byte(readFile(t, filepath.Join(pytorchJobs, name)))
	}
	words := strings.Fields(string(files["train.txt"]))
	for i := range 40 {
		files["chat.jsonl"] = fmt.Appendf(files["chat.jsonl"], `{"messages": [{"role": "user", "content": %q}, {"role": "assistant", "content": %q}]}`+"\n",
			strings.Join(words[i:i+1+i%3], " "), words[i+1+i%3])
		for at, word := range words[i : i+1+i%5] {
			files["train.conll"] = fmt.Appendf(files["train.conll"], "%s %s\n", word, []string{"O", "B-X", "I-X"}[(len(word)+at)%3])
		}
		files["train.conll"] = append(files["train.conll"], '\n')
		pattern := image.NewGray(image.Rect(0, 0, 30, 26))
		for p := range pattern.Pix {
			pattern.Pix[p] = uint8(p*(3+i%3) + 7*i)
		}
		var encoded bytes.Buffer
		noError(t, png.Encode(&encoded, pattern))
		files[fmt.Sprintf("images/class%d/%d.png", i%3, i)] = encoded.Bytes()
	}
	for name, content := range files {
		path := filepath.Join(dir, name)
		noError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		noError(t, os.WriteFile(path, content, 0o600))
	}
}
