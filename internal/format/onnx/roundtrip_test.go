package onnx_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// imported reads a file and builds the network that it is.
func imported(t *testing.T, file []byte) (*importer.Network, built) {
	t.Helper()
	m, err := onnx.Read(bytes.NewReader(file), onnx.Beside("testdata/none"))
	if err != nil {
		t.Fatal(err)
	}
	n, err := importer.Import(m, nil)
	if err != nil {
		t.Fatal(err)
	}
	return n, buildImported(t, n, "", rows)
}

// buildImported makes a network that can be applied to the given number of rows at once.
func buildImported(t *testing.T, n *importer.Network, isa string, rows int) built {
	t.Helper()
	b := buildPlan(t, isa, rows, records.Input(n.Input, nn.Target{}), n.Model)
	var params []nn.Tensor
	for _, p := range n.Tensors {
		params = append(params, nn.Tensor{Name: p.Name, Shape: p.Shape, F32: p.F32})
	}
	if err := b.trainer.SetParams(params); err != nil {
		t.Fatal(err)
	}
	return b
}

// A network that was written and read gives the same bits.
func TestRoundTrip(t *testing.T) {
	for _, n := range networks() {
		t.Run(n.name, func(t *testing.T) {
			b := n.build(t)
			net, again := imported(t, b.write(t))
			if got, want := again.plan.Parameters(), b.plan.Parameters(); strings.HasPrefix(n.name, "tied") && got != want || net.Untied != nil {
				t.Errorf("has %d parameters, want %d; not tied: %v", got, want, net.Untied)
			}
			if want, got := n.predict(t, b), n.predict(t, again); !slices.Equal(want, got) {
				t.Errorf("gives %v, written and read %v", want, got)
			}
		})
	}
}

// Layers keep their names, so that a job that starts from the file finds them.
func TestRoundTripKeepsNames(t *testing.T) {
	n := network{"names", tokens(4, 5), []nn.Node{l("embedding", "name", "codes", "dim", 4), l("dense", "name", "next", "units", 3)}}
	again, _ := imported(t, n.build(t).write(t))
	for i, layer := range again.Model {
		if want := n.model[i].Name; layer.Name != want {
			t.Errorf("layer %d is named %q, want %q", i, layer.Name, want)
		}
	}
}
