package onnx_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// labels returns the texts of a file that have no effect on what it computes: the metadata, and the names of nodes.
func labels(m *onnx.Model) (all []*string) {
	for _, p := range m.Graph.GetMetadataProps() {
		all = append(all, &p.Value)
	}
	for _, n := range m.Graph.GetNode() {
		if len(n.GetMetadataProps()) == 0 {
			all = append(all, &n.Name)
		}
		for _, p := range n.GetMetadataProps() {
			all = append(all, &p.Value)
		}
	}
	return all
}

// damage returns another of the texts, a part of text, or text with one word replaced.
func damage(r *rand.Rand, text string, texts []*string, word *regexp.Regexp) string {
	other := *texts[r.IntN(len(texts))]
	words := word.FindAllStringIndex(text, -1)
	switch kind := r.IntN(6); {
	case kind == 0 || words == nil:
		return other
	case kind == 1:
		return text[:words[r.IntN(len(words))][0]]
	}
	at := words[max(r.IntN(len(words)), r.IntN(len(words)))] // the arguments are at the end
	with := []string{"None", "None", "", "[", "]", ", ", "/", "\a", " (transposed)", "BUFFER"}
	if r.IntN(2) == 0 {
		with = append(word.FindAllString(text+" "+other, -1), "")
	}
	return text[:at[0]] + with[r.IntN(len(with))] + text[at[1]:]
}

// Metadata only names tensors. However it is damaged, a file is refused, or gives a valid network with the same outputs.
func TestDamagedMetadata(t *testing.T) {
	word := regexp.MustCompile(`[%\w.]+`)
	for _, name := range strings.Fields(`batch_norm-unoptimized convnext-dynamo convnext-script norms-dynamo norms-unoptimized norms-script operands-dynamo
		projection-dynamo recurrent-dynamo recurrent-script tied-dynamo tied-unoptimized tied-script transposed-dynamo`) {
		file, err := os.ReadFile(filepath.Join("testdata", "modules", name+".onnx"))
		if err != nil {
			t.Fatal(err)
		}
		module, _, _ := strings.Cut(name, "-")
		_, outputs := stateDict(t, module)
		for seed := range tier.Below(tier.CI, 2, tier.Pick[uint64](15, 200)) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				m, err := onnx.Read(bytes.NewReader(file), onnx.Beside("testdata/none"))
				if err != nil {
					t.Fatal(err)
				}
				r, texts := rand.New(rand.NewPCG(seed, 0)), labels(m)
				for range 1 + r.IntN(2*len(texts)) {
					text := texts[r.IntN(len(texts))]
					*text = damage(r, *text, texts, word)
				}
				n, err := importer.Import(m, nil)
				if errors.Is(err, onnx.ErrFormat) {
					return
				} else if err != nil {
					t.Fatal(err)
				}
				if d := relative([][]float32{outputs.predict(t, n)}, [][]float32{outputs.Output}); !(d <= 1e-5) {
					t.Errorf("differs by %.2g of the largest output", d)
				}
			})
		}
	}
}

// Metadata that denies an operand does not remove the operation.
func TestMetadataWithoutAnOperand(t *testing.T) {
	file, err := os.ReadFile(filepath.Join("testdata", "modules", "transposed-dynamo.onnx"))
	if err != nil {
		t.Fatal(err)
	}
	m, err := onnx.Read(bytes.NewReader(file), onnx.Beside("testdata/none"))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range labels(m) {
		if strings.HasPrefix(*text, "%") {
			*text = "%add : [num_users=1] = call_function[target=torch.ops.aten.add.Tensor](args = (None, None), kwargs = {})"
		}
	}
	n, err := importer.Import(m, nil)
	if err != nil {
		t.Fatal(err)
	}
	if last := n.Model[len(n.Model)-1]; last.Kind != "add" {
		t.Errorf("the last layer is %s, want add", last.Kind)
	}
}
