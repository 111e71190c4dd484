// Package onnxtest runs ONNX files in onnxruntime, so that tests can compare its results with ours. This command
// installs the version of onnxruntime that package.json specifies:
//
//	npm install --prefix internal/format/onnx/onnxtest --ignore-scripts --no-package-lock
//
// If it is not installed, the tests are skipped. Starting onnxruntime takes half a second, and each test case takes a
// few milliseconds.
package onnxtest

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Tolerance is the largest allowed absolute difference between onnxruntime's output and ours.
const Tolerance = 1e-4

// Runtime collects ONNX networks with their inputs, and then runs them all in one onnxruntime process.
type Runtime struct {
	node, script, dir string
	cases             []record
}

// record is one test case, in the JSON form that the script run.js reads.
type record struct {
	Name   string  `json:"name"`
	Inputs []Input `json:"inputs"`
}

// Input is the value for one input of an ONNX graph. If Name is empty, it is for the graph's first input.
type Input struct {
	Name string    `json:"name"`
	Dims []int     `json:"dims"`
	F32  []float32 `json:"float32"`
	I64  []int32   `json:"int64"`
}

// New returns an empty Runtime. If onnxruntime is not installed, it ends the test through [tier.Missing].
func New(t *testing.T) *Runtime {
	t.Helper()
	root := ".."
	for range 8 {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			break
		}
		root = filepath.Join("..", root)
	}
	home := filepath.Join(root, "internal", "format", "onnx", "onnxtest")
	if _, err := os.Stat(filepath.Join(home, "node_modules", "onnxruntime-node")); err != nil {
		tier.Missing(t, "onnxruntime is missing: npm install --prefix internal/format/onnx/onnxtest --ignore-scripts --no-package-lock")
	}
	return &Runtime{node: tier.Program(t, "node", "Node.js 26 or newer"), script: filepath.Join(home, "run.js"), dir: t.TempDir()}
}

// Numbers adds a test case for a network with a single float32 input.
func (r *Runtime) Numbers(t *testing.T, name string, file []byte, x []float32, dims ...int) {
	t.Helper()
	r.Add(t, name, file, Input{Dims: dims, F32: x})
}

// Tokens adds a test case for a network with a single int64 input, such as token IDs.
func (r *Runtime) Tokens(t *testing.T, name string, file []byte, x []int32, dims ...int) {
	t.Helper()
	r.Add(t, name, file, Input{Dims: dims, I64: x})
}

// Add adds a test case for a network with any number of inputs.
func (r *Runtime) Add(t *testing.T, name string, file []byte, inputs ...Input) {
	t.Helper()
	r.cases = append(r.cases, record{name, inputs})
	if err := os.WriteFile(filepath.Join(r.dir, name+".onnx"), file, 0o644); err != nil {
		t.Fatal(err)
	}
}

// Run runs all test cases, and returns each case's concatenated outputs under its name. A case that cannot be run fails
// the test.
func (r *Runtime) Run(t *testing.T) map[string][]float32 {
	t.Helper()
	text, err := json.Marshal(r.cases)
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dir, "cases.json"), text, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if said, err := exec.CommandContext(t.Context(), r.node, r.script, r.dir).CombinedOutput(); err != nil {
		t.Errorf("onnxruntime: %v\n%s", err, said)
	}
	out := map[string][]float32{}
	for _, c := range r.cases {
		raw, err := os.ReadFile(filepath.Join(r.dir, c.Name+".out"))
		if err != nil {
			continue // The case has no output, and onnxruntime's error was already reported.
		}
		y := make([]float32, len(raw)/4)
		if err := binary.Read(bytes.NewReader(raw), binary.LittleEndian, y); err != nil {
			t.Fatal(err)
		}
		out[c.Name] = y
	}
	return out
}

// Difference returns the largest absolute difference between corresponding elements. It returns +Inf if the lengths
// differ or any difference is NaN.
func Difference(a, b []float32) float64 {
	if len(a) != len(b) {
		return math.Inf(1)
	}
	most := 0.0
	for i := range a {
		d := math.Abs(float64(a[i]) - float64(b[i]))
		if math.IsNaN(d) {
			return math.Inf(1)
		}
		most = max(most, d)
	}
	return most
}
