package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The layer and the loss of examples/custom-layer train to one hash on one to three stock workers,
// and the stock commands use the model.
func TestCustomLayerOnStockWorkers(t *testing.T) {
	tier.From(t, tier.All)
	const example = "../../../examples/custom-layer"
	if out, err := exec.Command("go", "build", "-o", program("custom-layer"), example).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	root := t.TempDir()
	dir, data := filepath.Join(root, "example"), filepath.Join(root, "digits", "data")
	noError(t, os.CopyFS(data, os.DirFS(example+"/../digits/data")))
	noError(t, os.Mkdir(dir, 0o755))
	c, outputs := newCluster(t, 1, 3), map[string]bool{}
	for workers := 1; workers <= 3; workers++ {
		job := fmt.Appendf(nil, "%ssteps: 30\nworkers: {min: %d, max: %[2]d}\n", readFile(t, example+"/digits.yaml"), workers)
		noError(t, os.WriteFile(filepath.Join(dir, "digits.yaml"), job, 0o644))
		cmd := exec.CommandContext(c.context(), program("custom-layer"), c.addresses...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if outputs[string(out)] = true; err != nil || len(outputs) > 1 || !strings.Contains(string(out), "the first test image is a") {
			t.Fatalf("%d workers: %v: %v", workers, err, outputs)
		}
	}
	file, images := filepath.Join(dir, "digits-gated.safetensors"), filepath.Join(data, "t10k-images-idx3-ubyte.gz")
	var result struct{ Metrics map[string]float64 }
	noError(t, json.Unmarshal([]byte(lockstep(t, "eval", file, "--records", images, "--labels", filepath.Join(data, "t10k-labels-idx1-ubyte.gz"), "--json")), &result))
	if result.Metrics["accuracy"] < 0.75 {
		t.Errorf("accuracy %v after 30 steps", result.Metrics["accuracy"])
	}
	lockstep(t, "predict", file, "--records", images)
	lockstep(t, "verify", file, "--data-root", root, "--workers", "1")
	address := freeAddresses(t, 1)[0]
	c.start("serve", program("lockstep"), nil, "serve", file, "--listen", address, "--threads", "1")
	c.until("the server is ready", func() bool {
		response, err := http.Get("http://" + address + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	compareExport(t, file)
}

// compareExport compares the output of a model for an image with that of its ONNX file.
func compareExport(t *testing.T, file string) {
	runtime, x := onnxtest.New(t), make([]float32, 784)
	for i := range x {
		x[i] = float32(i%13) / 13
	}
	lockstep(t, "export", file, "--onnx", file+".onnx")
	runtime.Numbers(t, "gated", []byte(readFile(t, file+".onnx")), x, 1, 1, 28, 28)
	m, err := model.Open(file, model.Options{})
	noError(t, err)
	defer m.Close()
	if loss := m.Plan().Outputs()[0].Loss; loss != "focal" {
		t.Errorf("the loss of the model is called %s", loss)
	}
	stored, _, _, err := checkpoint.LoadModel(file)
	noError(t, err)
	var tensors []nn.Tensor
	for _, p := range stored {
		tensors = append(tensors, nn.Tensor{Name: p.Name, Shape: p.Shape, F32: p.F32})
	}
	params, err := nn.NewParameters(m.Plan(), tensors)
	noError(t, err)
	engine, err := tensor.New(tensor.Config{Threads: 1})
	noError(t, err)
	defer engine.Close()
	executor, err := nn.NewExecutor(engine, params, 1, 1)
	noError(t, err)
	y, err := executor.Predict(&nn.Batch{Inputs: []nn.Column{{F32: x}}}, 1)
	noError(t, err)
	if d := onnxtest.Difference(y, runtime.Run(t)["gated"]); !(d <= onnxtest.Tolerance) {
		t.Errorf("onnxruntime differs by %v", d)
	}
}
