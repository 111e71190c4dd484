package onnx_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Every kind that a job can name is exported, and is compared with another
// program's arithmetic.
func TestEveryKindIsExported(t *testing.T) {
	used := map[string]bool{}
	for _, n := range slices.Concat(networks(), exportOnlyNetworks(), []network{{model: packedNetwork().model}}) {
		for _, node := range n.model {
			used[node.Kind] = true
		}
	}
	for _, e := range nn.Catalogue() {
		if e.Class != "layer" && e.Class != "activation" {
			continue
		}
		if !used[e.Name] && e.Name != "gated_delta_rule" && e.Name != "causal_conv" { // see TestLinearAttentionIsRefusedByName
			t.Errorf("%s is in no network of the tests", e.Name)
		}
	}
}

func TestLinearAttentionIsRefusedByName(t *testing.T) {
	for _, node := range []nn.Node{l("causal_conv"), l("gated_delta_rule", "from", []string{"input", "g", "g"})} {
		b := network{node.Kind, numbers(4, 3), []nn.Node{l("dense", "units", 1, "name", "g"), node}}.build(t)
		if err := exporter.Write(new(bytes.Buffer), b.plan, b.tensors, nil); err == nil || !strings.Contains(err.Error(), node.Kind+" cannot be exported") {
			t.Errorf("%s: %v", node.Kind, err)
		}
	}
}

func TestEqualNetworksAreEqualFiles(t *testing.T) {
	for _, n := range networks() {
		if !bytes.Equal(n.build(t).write(t), n.build(t).write(t)) {
			t.Errorf("%s: two files of one network differ", n.name)
		}
	}
}

func TestWriteRefuses(t *testing.T) {
	n := network{"dense", numbers(3), []nn.Node{l("dense", "units", 2)}}
	b := n.build(t)
	for name, c := range map[string]struct {
		tensors []onnx.Tensor
		want    string
	}{
		"missing": {b.tensors[:1], `"0.bias" is missing`},
		"shape":   {[]onnx.Tensor{b.tensors[0], {Name: "0.bias", Shape: []int{3}, F32: make([]float32, 3)}}, `"0.bias" has shape [3]; the network needs [2]`},
		"type":    {[]onnx.Tensor{b.tensors[0], {Name: "0.bias", Shape: []int{2}, I32: make([]int32, 2)}}, "needs [2] of float32"},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			err := exporter.Write(&out, b.plan, c.tensors, nil)
			if err == nil || !strings.Contains(err.Error(), c.want) || out.Len() > 0 {
				t.Errorf("error %v and %d bytes, want %q", err, out.Len(), c.want)
			}
		})
	}
}

// What is written can be read: weights keep their names and bits.
func TestWrittenWeightsAreRead(t *testing.T) {
	n := network{"cnn", numbers(2, 6, 6), []nn.Node{l("conv2d", "filters", 3, "name", "first"), l("batch_norm"), l("flatten"), l("dense", "units", 2)}}
	b := n.build(t)
	m, err := onnx.Read(bytes.NewReader(b.write(t)), onnx.Beside("testdata/none"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range b.tensors {
		i := slices.IndexFunc(m.Tensors(), func(t onnx.Tensor) bool { return t.Name == want.Name })
		if i < 0 || onnxtest.Difference(m.Tensors()[i].F32, want.F32) != 0 || !slices.Equal(m.Tensors()[i].Shape, want.Shape) {
			t.Errorf("%s is not read as it was", want.Name)
		}
	}
}

// Tied layers read one initializer.
func TestTiedWeightsAreWrittenOnce(t *testing.T) {
	n := network{"tied", numbers(3, 2), []nn.Node{l("rnn", "units", 2, "output", "all", "name", "cell"), l("dense", "units", 2, "name", "mix"),
		l("rnn", "units", 2, "output", "all", "tie", "cell"), l("dense", "units", 2, "tie", "mix")}}
	m, err := onnx.Read(bytes.NewReader(n.build(t).write(t)), onnx.Beside("testdata/none"))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, tensor := range m.Tensors() {
		if tensor.F32 != nil {
			got = append(got, tensor.Name)
		}
	}
	if want := []string{"cell.W", "cell.R", "cell.B", "mix.weight", "mix.bias"}; !slices.Equal(got, want) {
		t.Errorf("weights %v, want %v", got, want)
	}
}
