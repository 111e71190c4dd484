package pretrained

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func imageModels() []string {
	return []string{"resnet", "resnet-basic", "vit", "dinov2", "timm-resnet", "timm-resnext", "timm-convnext"}
}

// imageGolden holds what testdata/golden_images.py recorded of a model.
type imageGolden struct {
	Side                      int
	Labels                    []int32
	Logits, Embeddings, Photo []float32
	Modes                     map[Mode]struct {
		Losses []float64
		Start  map[string][]float32
		Logits []float32
	}
	folder *Folder
}

func readImageGolden(t *testing.T, dir, file string) *imageGolden {
	t.Helper()
	g := &imageGolden{folder: must(Open(os.DirFS(dir)))}
	if err := json.Unmarshal(must(os.ReadFile(file)), g); err != nil {
		t.Fatal(err)
	}
	return g
}

func tinyImageModel(t *testing.T, name string) *imageGolden {
	return readImageGolden(t, filepath.Join("testdata", name), filepath.Join("testdata", name, "golden.json"))
}

func (g *imageGolden) batch() *nn.Batch {
	x := make([]float32, 4*3*g.Side*g.Side)
	for i := range x {
		x[i] = float32((i*i*31+i*7)%251)/125 - 1
	}
	return &nn.Batch{Lanes: []int{0, 1}, Rows: []int{0, 1, 4}, Inputs: []nn.Column{{F32: x}}, Targets: []nn.Column{{I32: g.Labels}}}
}

// trainer returns a trainer of the model.
func (g *imageGolden) trainer(t *testing.T, isa string, o Options) (*Network, *nn.Trainer) {
	t.Helper()
	o.Rank, o.Alpha = 2, 4
	n := must(Build(g.folder.Config, o))
	classes := len(g.Photo)
	if o.Output == Embedding {
		classes = n.Width
	}
	plan := must(nn.NewPlan(nn.Spec{Model: n.Layers, Loss: nn.Node{Kind: "cross_entropy"}, Lanes: 2, Exact: true, Steps: 10,
		Optimizer: nn.Node{Kind: "adamw", Fields: fields{"lr": 0.001, "epsilon": 1e-6, "weight_decay": 0.0}}},
		records.Input(nn.Value{Shape: []int{3, g.Side, g.Side}}, nn.Target{Kind: nn.TargetClass, Classes: classes})))
	start, _, err := g.folder.Weights(n, plan.Tensors())
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range plan.Tensors() {
		if w.F32 = g.Modes[o.Mode].Start[w.Name]; w.F32 != nil {
			start = append(start, w)
		}
	}
	engine := must(tensor.New(tensor.Config{Threads: 1, ISA: isa}))
	t.Cleanup(engine.Close)
	tr := must(nn.NewTrainer(engine, must(plan.StartFrom(start)), 4, 2))
	tr.Init()
	return n, tr
}

// agree checks that outputs differ by at most 1e-4 of the largest.
func agree(t *testing.T, what string, got, want []float32) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s: %d outputs, want %d", what, len(got), len(want))
	}
	var largest, worst float64
	for i, w := range want {
		largest, worst = max(largest, math.Abs(float64(w))), max(worst, math.Abs(float64(got[i]-w)))
	}
	if t.Logf("%s: differs by %.2g of the largest output", what, worst/largest); !(worst <= 1e-4*largest) {
		t.Fail()
	}
}

// photos returns a batch of the named files of testdata after the model's own preprocessing, and sets g.Side.
func (g *imageGolden) photos(t *testing.T, names ...string) *nn.Batch {
	t.Helper()
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{"shirt/photo.png": {Data: must(os.ReadFile("testdata/photo.png"))}}); err != nil {
		t.Fatal(err)
	}
	section := must(g.folder.Preprocessing())
	section["format"], section["train"] = "images", "."
	spec := must(dataset.Decode(section))
	m := must(dataset.BuildAll(t.Context(), spec, root)).Train
	g.Side = m.Input.Shape[1]

	var b *nn.Batch
	for row, name := range names {
		stream := must(dataset.StreamRecords(spec, filepath.Join("testdata", name), m))
		if b == nil {
			b = stream.NewBatch(len(names))
		}
		if err := stream.Each(t.Context(), func(r *dataset.Record) error { stream.Put(b, row, r); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// checkPhoto compares the logits of photo.png, after the model's own preprocessing.
func (g *imageGolden) checkPhoto(t *testing.T) {
	t.Helper()
	b := g.photos(t, "photo.png")
	_, tr := g.trainer(t, "", Options{Output: Labels, Mode: Frozen})
	agree(t, "photo", must(tr.Predict(b, 1)), g.Photo)
}

// download returns the folder of a published model.
func download(t *testing.T, model string) string {
	t.Helper()
	snapshot := must(must(hub.New(hub.ConfigFromEnv(os.Getenv))).Resolve(t.Context(), must(hub.ParseRef(model))))
	for _, name := range []string{"config.json", "model.safetensors"} {
		must(snapshot.Fetch(t.Context(), name))
	}
	return snapshot.Dir
}

func TestImageModelsAgreeWithTheirLibraries(t *testing.T) {
	for _, name := range imageModels() {
		t.Run(name, func(t *testing.T) {
			g := tinyImageModel(t, name)
			for output, want := range map[Output][]float32{Labels: g.Logits, Embedding: g.Embeddings} {
				_, tr := g.trainer(t, "", Options{Name: "backbone", Output: output, Mode: Full})
				agree(t, string(output), must(tr.Predict(g.batch(), 4)), want)
			}
			g.checkPhoto(t)
		})
	}
}

func TestHubResNet18AgreesWithTimm(t *testing.T) {
	tier.From(t, tier.All) // downloads from the Hugging Face Hub
	readImageGolden(t, download(t, "hf://timm/resnet18.a1_in1k"), "testdata/resnet18.json").checkPhoto(t)
}

// One lane has a single image, so statistics per lane would give other losses.
func TestImageTrainingFollowsPyTorch(t *testing.T) {
	for _, name := range imageModels() {
		g := tinyImageModel(t, name)
		for mode, want := range g.Modes {
			_, tr := g.trainer(t, "", Options{Output: Labels, Mode: mode})
			for i, loss := range want.Losses {
				if got := step(t, tr, g.batch()); math.Abs(got-loss) > 1e-4*max(loss, 1) {
					t.Errorf("%s, %s, step %d: loss %v, want %v", name, mode, i, got, loss)
					break
				}
			}
			agree(t, name+", "+string(mode), must(tr.Predict(g.batch(), 4)), want.Logits)
		}
	}
}

func TestImageModelsAreBitIdenticalOnAllInstructionSets(t *testing.T) {
	for _, name := range []string{"vit", "dinov2", "timm-resnext", "timm-convnext"} {
		g := tinyImageModel(t, name)
		var first []nn.Tensor
		for _, isa := range tensor.ISAs() {
			_, tr := g.trainer(t, isa, Options{Output: Head, Mode: Full})
			b := g.batch()
			step(t, tr, b)
			step(t, tr, b)
			if first == nil {
				first = tr.State()
			}
			if !slices.EqualFunc(first, tr.State(), func(a, b nn.Tensor) bool { return slices.Equal(a.F32, b.F32) }) {
				t.Errorf("%s: %s gives other bits", name, isa)
			}
			_, other := g.trainer(t, isa, Options{Output: Head, Mode: Full}) // the number of its steps varies
			if n := alloctest.PerRun(1, func() { step(t, other, b) }); n > 0 {
				t.Errorf("%s: a step allocates %v times", name, n)
			}
		}
	}
}

func TestSourcesGiveTheNamesAndShapesOfTheFile(t *testing.T) {
	for _, name := range imageModels() {
		g := tinyImageModel(t, name)
		stored := map[string]safetensors.Tensor{}
		if err := g.folder.readTensors("model.safetensors", safetensors.ReadBF16, new(strings.Builder), stored); err != nil {
			t.Fatal(err)
		}
		n, tr := g.trainer(t, "", Options{Name: "backbone", Output: Labels, Mode: Frozen})
		for _, w := range tr.Plan().Tensors() {
			s, _ := n.Source(w.Name)
			if file := stored[s.Prefix+s.Name]; !slices.Equal(file.Shape, s.Shape(w.Shape)) {
				t.Errorf("%s: %s is %+v of shape %v, but the file has %v", name, w.Name, s, s.Shape(w.Shape), file.Shape)
			}
			delete(stored, s.Prefix+s.Name)
		}
		for left := range stored {
			if !strings.HasSuffix(left, ".num_batches_tracked") && !strings.HasSuffix(left, ".mask_token") { // they change no result
				t.Errorf("%s: no tensor has the source %s", name, left)
			}
		}
	}
}

func TestImageLabelsKeepTheirOrder(t *testing.T) {
	names := []string{"shirt", "hat", "dress"}
	for name, want := range map[string][]string{"vit": names, "timm-resnext": names, "timm-resnet": nil} {
		if got := tinyImageModel(t, name).folder.Config.Labels(); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestImageRefusalsNameTheirCause(t *testing.T) {
	for _, c := range []struct{ model, file, setting, want string }{
		{"timm-resnet", "config.json", `"architecture": "resnet50d"`, `"resnet50d" is not supported`},
		{"timm-resnet", "config.json", `"architecture": "vit"`, `"vit" is not supported`},
		{"timm-resnet", "config.json", `"model_args": {"avg_down": true}`, "model_args.avg_down"},
		{"timm-resnet", "config.json", `"model_args": {"layers": [1]}`, "layers has 1 stages"},
		{"timm-resnet", "config.json", `"global_pool": "catavgmax"`, "global_pool: catavgmax"},
		{"timm-resnet", "config.json", `"pretrained_cfg": {"crop_mode": "border"}`, "crop_mode: border"},
		{"timm-resnet", "config.json", `"pretrained_cfg": {"input_size": [3]}`, "input_size"},
		{"timm-convnext", "config.json", `"architecture": "convnextv2_tiny"`, `"convnextv2_tiny" is not supported`},
		{"timm-convnext", "config.json", `"architecture": "convnext_xxlarge"`, `"convnext_xxlarge" is not supported`},
		{"timm-convnext", "config.json", `"model_args": {"norm_eps": 1e-5}`, "model_args.norm_eps"},
		{"timm-convnext", "config.json", `"model_args": {"dims": [4, 8]}`, "dims has 2"},
		{"timm-efficientnet", "config.json", `"architecture": "tf_efficientnet_b0"`, `"tf_efficientnet_b0" is not supported`},
		{"timm-efficientnet", "config.json", `"model_args": {"pad_type": "same"}`, "model_args.pad_type"},
		{"timm-mobilenetv3", "config.json", `"architecture": "tf_mobilenetv3_small_100"`, `"tf_mobilenetv3_small_100" is not supported`},
		{"timm-mobilenetv3", "config.json", `"model_args": {"bn_eps": 0.001}`, "model_args.bn_eps"},
		{"resnet", "config.json", `"depths": [1, 1e9]`, "depths is"},
		{"resnet", "config.json", `"downsample_in_bottleneck": true`, "downsample_in_bottleneck"},
		{"dinov2", "config.json", `"use_swiglu_ffn": true`, "use_swiglu_ffn: true"},
		{"dinov2", "config.json", `"model_type": "dinov2_with_registers"`, `"dinov2_with_registers" is not supported`},
		{"dinov2", "config.json", `"drop_path_rate": 0.1`, "drop_path_rate: 0.1"},
		{"dinov2", "preprocessor_config.json", `"crop_size": 32`, "crop_size 32 is larger than size 29"},
		{"dinov2", "preprocessor_config.json", `"do_center_crop": false`, "do_center_crop: false"},
		{"vit", "preprocessor_config.json", `"resample": 1`, "preprocessor_config.json: resample: 1"},
		{"vit", "preprocessor_config.json", `"size": {"shortest_edge": 8}`, "height is missing"},
		{"vit", "preprocessor_config.json", `"image_processor_type": "CLIPImageProcessor"`, "CLIPImageProcessor"},
	} {
		read := func(name string) []byte { return must(os.ReadFile(filepath.Join("testdata", c.model, name))) }
		files := fstest.MapFS{"config.json": {Data: read("config.json")}}
		text := strings.TrimSuffix(strings.TrimSpace(string(read(c.file))), "}")
		files[c.file] = &fstest.MapFile{Data: []byte(text + "," + c.setting + "}")}
		f, err := Open(files)
		if err == nil {
			_, err = Build(f.Config, Options{Output: Head, Mode: Full, Dropout: true})
		}
		if err == nil {
			_, err = f.Preprocessing()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want %q", c.setting, err, c.want)
		}
	}
	config := tinyImageModel(t, "resnet").folder.Config
	for want, o := range map[string]Options{"full or frozen": {Mode: LoRA, Rank: 1}, "mean or max": {Mode: Full, Pooling: "first"}} {
		if _, err := Build(config, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
