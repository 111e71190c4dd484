package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/png"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeInt8Job writes a job for LoRA in int8 with its model and data, and returns its folder.
func writeInt8Job(t *testing.T) string {
	dir := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 100, Width: 64, Inner: 96, Layers: 1, Heads: 2, KVHeads: 1, Tied: true, Qwen2: true}.Write(filepath.Join(dir, "base")))
	hubtest.Write(t, dir, "train.txt", randommodel.Text(600))
	hubtest.Write(t, dir, "test.txt", randommodel.Text(100))
	const data = "data: {format: language, train: train.txt, test: test.txt, length: 12}\nsteps: 4\nglobal_batch: 4\n"
	hubtest.Write(t, dir, "job.yaml", "name: tiny\nmodel: {pretrained: ./base, mode: lora, rank: 2}\nprecision: int8\n"+data)
	hubtest.Write(t, dir, "more.yaml", "name: more\nmodel: {pretrained: tiny.safetensors}\n"+data)
	return dir
}

func TestOneHashInInt8(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	newMixedCluster(t, withoutFiles(t)).oneHash(filepath.Join(writeInt8Job(t), "job.yaml"), "global_batch=16", "lanes=4")
}

// commandsIn returns a function that runs lockstep in a folder, and returns its output.
func commandsIn(t *testing.T, dir string) func(line string) string {
	return func(line string) string {
		t.Helper()
		var stderr strings.Builder
		cmd := exec.Command(program("lockstep"), strings.Fields(line)...)
		cmd.Dir, cmd.Stderr = dir, &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("lockstep %s: %v\n%s", line, err, &stderr)
		}
		return string(out)
	}
}

func TestUsingAnInt8Model(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := writeInt8Job(t)
	lockstep := commandsIn(t, dir)
	var trained struct{ Loss float64 }
	noError(t, json.Unmarshal([]byte(lockstep("train job.yaml --json")), &trained))
	loss := func(arguments string) float64 {
		var evaluation struct{ Loss float64 }
		noError(t, json.Unmarshal([]byte(lockstep("eval --records test.txt --json "+arguments)), &evaluation))
		return evaluation.Loss
	}
	asTrained, exact := loss("tiny.safetensors"), loss("tiny.safetensors --precision float32")
	if math.Abs(asTrained-trained.Loss) > 1e-6 || exact == asTrained || math.Abs(exact-asTrained) > 0.02 {
		t.Errorf("the test loss is %v in training, %v afterwards, and %v in float32", trained.Loss, asTrained, exact)
	}
	keepsOriginalWeights(t, dir)
	lockstep("verify tiny.safetensors --base base")
	lockstep("generate tiny.safetensors --prompt w5 --length 3")
	lockstep("export tiny.safetensors --hf adapter --adapter --base base") // compares the frozen weights with those of the base
	lockstep("export tiny.safetensors --hf merged --onnx tiny.onnx")
	if merged := loss("./merged --set data.length=12"); math.Abs(merged-exact) > 1e-4 {
		t.Errorf("the merged model has the loss %v, want %v as in float32", merged, exact)
	}
	for set, inherits := range map[string]bool{"seed=1": true, "model.rank=3": true, "model.mode=full": false} {
		if got := strings.Contains(lockstep("validate more.yaml --resolved --set "+set), "precision: int8"); got != inherits {
			t.Errorf("with %s, int8 is inherited: %v", set, got)
		}
		lockstep("train more.yaml --set " + set)
		if got := loss("more.safetensors --precision int8"); got >= asTrained || got == loss("more.safetensors --precision float32") {
			t.Errorf("with %s, the loss in int8 goes from %v to %v", set, asTrained, got)
		}
	}
}

// writeInt8ImageJob writes a job with frozen layers in int8 and its images, and returns its folder.
func writeInt8ImageJob(t *testing.T) string {
	dir := t.TempDir()
	for i := range 16 {
		picture, file := image.NewGray(image.Rect(0, 0, 8, 8)), new(strings.Builder)
		for p := range picture.Pix {
			picture.Pix[p] = uint8(p*p*(i+1)%97 + 150*(i%2))
		}
		noError(t, png.Encode(file, picture))
		class := filepath.Join(dir, "images", fmt.Sprint("class", i%2))
		noError(t, os.MkdirAll(class, 0o755))
		hubtest.Write(t, class, fmt.Sprint(i, ".png"), file.String())
	}
	hubtest.Write(t, dir, "job.yaml", `name: tiny
data: {format: images, train: images, test: images, size: 8}
model:
  - conv2d: {filters: 128, kernel: 3}
  - conv2d: {filters: 128, kernel: 3, stride: 2, padding: 1, lr_factor: 0}
  - batch_norm: {lr_factor: 0}
  - relu
  - conv2d: {filters: 128, kernel: 1, lr_factor: 0}
  - relu
  - flatten
  - dense: {units: 64, lr_factor: 0}
  - dense: {units: 2}
precision: int8
steps: 4
global_batch: 8
loss: cross_entropy
optimizer: {sgd: {lr: 0.01}}
`)
	return dir
}

func TestPredictServeAndExplainInInt8(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := writeInt8ImageJob(t)
	lockstep := commandsIn(t, dir)
	lockstep("train job.yaml")
	type prediction struct {
		Class       string
		Probability float64
	}
	const record = "images/class1/3.png"
	run := func(command string) (p prediction) {
		noError(t, json.Unmarshal([]byte(lockstep(command+" tiny.safetensors --json --records "+record)), &p))
		return p
	}
	quantized, exact := run("predict"), run("predict --precision float32")
	if quantized == exact || math.Abs(quantized.Probability-exact.Probability) > 0.02 {
		t.Errorf("predicted %v in int8, and %v in float32", quantized, exact)
	}
	if got := run("explain"); got != quantized {
		t.Errorf("explained %v, want %v", got, quantized)
	}
	c := newCluster(t, 1, 0)
	for precision, want := range map[string]prediction{"int8": quantized, "float32": exact} {
		address := freeAddresses(t, 1)[0]
		c.start(precision, program("lockstep"), nil, "serve", filepath.Join(dir, "tiny.safetensors"), "--precision", precision, "--listen", address, "--threads", "1")
		c.until("the server is ready", func() bool {
			response, err := http.Get("http://" + address + "/readyz")
			return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
		})
		response, err := http.Post("http://"+address+"/predict", "image/png", strings.NewReader(readFile(t, filepath.Join(dir, record))))
		noError(t, err)
		var got struct{ Predictions []prediction }
		noError(t, errors.Join(json.NewDecoder(response.Body).Decode(&got), response.Body.Close()))
		if !slices.Equal(got.Predictions, []prediction{want}) {
			t.Errorf("served %v in %s, want %v", got.Predictions, precision, want)
		}
	}
}

// keepsOriginalWeights compares the embeddings in the model file with those of the base.
func keepsOriginalWeights(t *testing.T, dir string) {
	var tables [2][]uint16
	for i, file := range []string{"base/model.safetensors", "tiny.safetensors"} {
		tensors, _, _, err := checkpoint.LoadModelBF16(filepath.Join(dir, file))
		noError(t, err)
		tables[i] = tensors[slices.IndexFunc(tensors, func(t checkpoint.Tensor) bool { return strings.HasSuffix(t.Name, "embed_tokens.weight") })].BF16
	}
	if len(tables[0]) == 0 || !slices.Equal(tables[0], tables[1]) {
		t.Error("the model file lacks the original embeddings")
	}
}
