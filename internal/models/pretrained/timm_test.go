package pretrained

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func readTestdata[T any](t *testing.T, file string) (value T) {
	t.Helper()
	if err := json.Unmarshal(must(os.ReadFile(filepath.Join("testdata", file))), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

// classifierPlan returns the network and the plan of a timm model with its own classifier.
func classifierPlan(c Config, mode Mode) (*Network, *nn.Plan) {
	n := must(Build(c, Options{Output: Labels, Mode: mode}))
	classes := int(c["num_classes"].(float64))
	return n, must(nn.NewPlan(nn.Spec{Model: n.Layers, Loss: nn.Node{Kind: "cross_entropy"}, Lanes: 1, Steps: 1, Optimizer: nn.Node{Kind: "sgd"}},
		records.Input(nn.Value{Shape: []int{3, 64, 96}}, nn.Target{Kind: nn.TargetClass, Classes: classes})))
}

// pattern returns the same n values from -1 to 1 as the function of that name in testdata/golden_timm.py.
func pattern(name string, n int) []float64 {
	values, offset := make([]float64, n), int64(crc32.ChecksumIEEE([]byte(name))%1000003)
	for at := range values {
		i := int64(at) + offset
		values[at] = float64(float32((i*i*31+i*7)%1000003)/500001 - 1)
	}
	return values
}

// patternedFolder returns the named folder of testdata, with the weights that testdata/golden_timm.py computes for it.
func patternedFolder(t *testing.T, name string) *Folder {
	t.Helper()
	config := must(os.ReadFile(filepath.Join("testdata", name, "config.json")))
	n, plan := classifierPlan(must(ParseConfig(config)), Full)

	var tensors []safetensors.Tensor
	for _, w := range plan.Tensors() {
		s, _ := n.Source(w.Name)
		size := 1
		for _, length := range w.Shape {
			size *= length
		}

		scale, shift := 0.25, 0.0
		if len(w.Shape) > 1 {
			scale = math.Sqrt(6 / float64(size/w.Shape[0]))
		} else if strings.HasSuffix(s.Name, "weight") || strings.HasSuffix(s.Name, "running_var") {
			shift = 1
		}
		stored := safetensors.Tensor{Name: s.Name, Shape: s.Shape(w.Shape), F32: make([]float32, size)}
		for i, x := range pattern(s.Name, size) {
			stored.F32[i] = float32(float64(x*scale) + shift)
		}
		tensors = append(tensors, stored)
	}

	var weights bytes.Buffer
	if err := safetensors.Write(&weights, tensors, nil); err != nil {
		t.Fatal(err)
	}
	return must(Open(fstest.MapFS{"config.json": {Data: config}, "model.safetensors": {Data: weights.Bytes()}}))
}

// checkAgainstTimm compares the logits, the loss and the gradients of two photos with those that testdata/golden_timm.py
// has recorded in the named file.
func checkAgainstTimm(t *testing.T, folder *Folder, file string) {
	t.Helper()
	want := readTestdata[struct {
		Labels    []int32
		Logits    []float32
		Loss      float64
		Gradients map[string][2]float64 // the norm of each gradient, and its product with a unit vector
	}](t, file)
	if unapplied := folder.Unapplied(); len(unapplied) > 0 {
		t.Errorf("these settings are not applied: %v", unapplied)
	}

	g := &imageGolden{folder: folder, Photo: want.Logits[:len(want.Logits)/2]}
	batch := &nn.Batch{Lanes: []int{0, 1}, Rows: []int{0, 1, 2}, Inputs: g.photos(t, "photo.png", "shoes.png").Inputs, Targets: []nn.Column{{I32: want.Labels}}}
	n, tr := g.trainer(t, "", Options{Output: Labels, Mode: Full})
	agree(t, "logits", must(tr.Predict(batch, 2)), want.Logits)

	got := must(tr.Inspect(batch))
	if !(math.Abs(got.Loss-want.Loss) <= 1e-4*want.Loss) {
		t.Errorf("the loss is %v, want %v", got.Loss, want.Loss)
	}
	if len(got.Gradients) != len(want.Gradients) {
		t.Fatalf("%d tensors have a gradient, want %d", len(got.Gradients), len(want.Gradients))
	}

	// A bias has no gradient if a batch normalization cancels it, so its computed gradient is only rounding noise. Judge
	// such tiny gradients by the size of the largest one.
	var largest, worst float64
	for _, summary := range want.Gradients {
		largest = max(largest, summary[0])
	}
	for _, gradient := range got.Gradients {
		s, _ := n.Source(gradient.Name)
		norm, product := summarize(gradient.F32)
		expected := want.Gradients[s.Name]
		difference := max(math.Abs(norm-expected[0]), math.Abs(product-expected[1])) / max(expected[0], 1e-3*largest)
		if !(difference <= 1e-3) {
			t.Errorf("the gradient of %s has the norm %v and the product %v, want %v", s.Name, norm, product, expected)
		}
		worst = max(worst, difference)
	}
	t.Logf("gradients: differ by at most %.2g of their norm", worst)
}

// summarize returns the norm of a gradient, and its product with a fixed unit vector.
func summarize(gradient []float32) (norm, product float64) {
	var squares, directionSquares float64
	for i, d := range pattern("direction", len(gradient)) {
		x := float64(gradient[i])
		squares += x * x
		directionSquares += d * d
		product += x * d
	}
	return math.Sqrt(squares), product / math.Sqrt(directionSquares)
}

func TestMobileNetV3AndEfficientNetAgreeWithTimm(t *testing.T) {
	for _, name := range []string{"timm-mobilenetv3", "timm-efficientnet"} {
		t.Run(name, func(t *testing.T) { checkAgainstTimm(t, patternedFolder(t, name), name+"/golden.json") })
	}
}

func TestHubGradientsAgreeWithTimm(t *testing.T) {
	tier.From(t, tier.All) // downloads from the Hugging Face Hub
	for _, name := range []string{"mobilenetv3_large_100.ra_in1k", "efficientnet_b0.ra_in1k", "convnext_tiny.fb_in22k_ft_in1k"} {
		t.Run(name, func(t *testing.T) {
			checkAgainstTimm(t, must(Open(os.DirFS(download(t, "hf://timm/"+name)))), "timm-golden/"+name+".json")
		})
	}
}

func TestEverySizeHasTheTensorsOfTimm(t *testing.T) {
	want := readTestdata[map[string]string](t, "timm-golden/shapes.json")
	for _, f := range slices.Concat(mobileNetV3Families(), efficientNetFamilies(), convNeXtFamilies()) {
		n, plan := classifierPlan(Config{"architecture": f.name, "num_classes": 1000.0}, Full)
		var lines []string
		for _, w := range plan.Tensors() {
			s, _ := n.Source(w.Name)
			lines = append(lines, fmt.Sprint(s.Name, " ", s.Shape(w.Shape)))
		}
		slices.Sort(lines)

		digest := sha256.Sum256([]byte(strings.Join(lines, "\n")))
		if fmt.Sprintf("%x", digest[:8]) != want[f.name] {
			t.Errorf("%s has other tensors than in timm: %q", f.name, lines)
		}
	}
}

// The layers between the pooling and the classifier are part of the embedding, and stay frozen with the backbone.
func TestTheNeckBelongsToTheBackbone(t *testing.T) {
	for architecture, size := range map[string]int{"mobilenetv3_large_100": 1280, "convnext_atto": 320} {
		config := Config{"architecture": architecture, "num_classes": 3.0}
		if got := must(Build(config, Options{Output: Embedding, Mode: Frozen})).EmbeddingSize; got != size {
			t.Errorf("%s: the embedding has the size %d, want %d", architecture, got, size)
		}
		if _, plan := classifierPlan(config, Frozen); int(plan.Trained()) != 3*(size+1) {
			t.Errorf("%s: a frozen model trains %d weights, want only the classifier's %d", architecture, plan.Trained(), 3*(size+1))
		}
	}
}
