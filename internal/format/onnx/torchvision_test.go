package onnx_test

import (
	"cmp"
	"encoding/json"
	"image"
	_ "image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Narrow networks of torchvision, as both exporters of PyTorch write them, say of real
// images what onnxruntime says, with the same bits on all instruction sets.
// testdata/networks.py makes them.
//
// It also writes the networks as they are: LOCKSTEP_ONNX_PICTURES is a folder of those,
// which are too large to be kept here. They are run on LOCKSTEP_ISA.
func TestTorchvision(t *testing.T) {
	compareNetworks(t, filepath.Join("testdata", "networks"), tier.Below(tier.CI, []string{""}, tensor.ISAs()))
	if dir := os.Getenv("LOCKSTEP_ONNX_PICTURES"); dir != "" {
		compareNetworks(t, dir, []string{os.Getenv("LOCKSTEP_ISA")})
	}
}

// compareNetworks compares the networks of a folder with its outputs.json.
func compareNetworks(t *testing.T, dir string, isas []string) {
	text, err := os.ReadFile(filepath.Join(dir, "outputs.json"))
	if err != nil {
		t.Fatal(err)
	}
	var outputs map[string][][]float32
	if err := json.Unmarshal(text, &outputs); err != nil {
		t.Fatal(err)
	}
	x := images(t, filepath.Join(dir, "pictures.png"))
	files, err := filepath.Glob(filepath.Join(dir, "*.onnx"))
	if err != nil || len(files) != len(outputs) {
		t.Fatalf("%d files and %d outputs: %v", len(files), len(outputs), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".onnx"), func(t *testing.T) {
			n, err := readNetwork(t, file, nil)
			if err != nil {
				t.Fatal(err)
			}
			var before [][]float32
			for _, isa := range isas {
				got := applied(t, n, isa, x)
				if d := relative(got, outputs[filepath.Base(file)]); !(d <= 1e-4) {
					t.Errorf("%s: differs by %.2g of the largest output", cmp.Or(isa, "best"), d)
				} else {
					t.Logf("%s: differs by %.2g of the largest output", cmp.Or(isa, "best"), d)
				}
				if before != nil && !slices.EqualFunc(before, got, slices.Equal) {
					t.Errorf("%s: other bits than on %s", isa, isas[0])
				}
				before = got
			}
		})
	}
}

// images reads squares that stand one below the other, as v/128 - 1.
func images(t *testing.T, file string) (x [][]float32) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	strip, _, err := image.Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	side := strip.Bounds().Dx()
	for top := 0; top < strip.Bounds().Dy(); top += side {
		pixels := make([]float32, 3*side*side)
		for i := range side * side {
			r, g, b, _ := strip.At(i%side, top+i/side).RGBA()
			for c, v := range []uint32{r, g, b} {
				pixels[c*side*side+i] = float32(v>>8)/128 - 1
			}
		}
		x = append(x, pixels)
	}
	return x
}

// readNetwork reads the network of a file. record is the shape of its records, nil if the
// file says it.
func readNetwork(t *testing.T, file string, record []int) (*importer.Network, error) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	m, err := onnx.Read(f, onnx.Beside(file))
	if err != nil {
		return nil, err
	}
	return importer.Import(m, record)
}

// applied returns what a network says of each image.
func applied(t *testing.T, n *importer.Network, isa string, x [][]float32) (y [][]float32) {
	t.Helper()
	b := buildImported(t, n, isa, 1)
	for _, pixels := range x {
		out, err := b.trainer.Predict(&nn.Batch{Inputs: []nn.Column{{F32: pixels}}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		y = append(y, slices.Clone(out))
	}
	return y
}

// relative returns the largest difference to the outputs that are wanted, as a fraction of the
// largest output for the same image.
func relative(got, want [][]float32) (most float64) {
	if len(got) != len(want) {
		return 1
	}
	for i, y := range want {
		largest := onnxtest.Difference(y, make([]float32, len(y)))
		most = max(most, onnxtest.Difference(got[i], y)/largest)
	}
	return most
}
