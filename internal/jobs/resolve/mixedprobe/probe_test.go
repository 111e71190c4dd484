package mixedprobe

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

const models = "../../../models/pretrained/testdata/"

func open(t *testing.T, dir string) Model {
	t.Helper()
	folder, err := pretrained.Open(os.DirFS(dir))
	if err != nil {
		t.Fatal(err)
	}
	return Model{Files: os.DirFS(dir), Config: folder.Config}
}

// llama returns a model whose larger matrices have several pieces.
func llama(t *testing.T, vocabulary int) Model {
	dir := t.TempDir()
	err := randommodel.Llama{Vocabulary: vocabulary, Width: 384, Inner: 1500, Layers: 1, Heads: 4, KVHeads: 4, Tied: true}.Write(dir)
	if err != nil {
		t.Fatal(err)
	}

	m := open(t, dir)
	if m.Tokenizer, err = tokenizer.Load(m.Files); err != nil {
		t.Fatal(err)
	}
	return m
}

const llamaError = 0.03733195531905692 // with 512 tokens

func TestResultIsPinned(t *testing.T) {
	m := llama(t, 512)
	for threads, isa := range map[int]string{1: "", 3: "portable"} {
		t.Setenv("LOCKSTEP_ISA", isa)
		if got, err := Measure(t.Context(), m, threads); err != nil || got.Error != llamaError {
			t.Errorf("%d threads: got %v, %v; want %v", threads, got.Error, err, llamaError)
		}
	}
}

func TestResultOfFrozenModelIsPinned(t *testing.T) {
	const want = 0.019649687742645854
	m := llama(t, 512)
	m.Frozen = true
	if got, err := Measure(t.Context(), m, 2); err != nil || got.Error != want {
		t.Errorf("got %v, %v; want %v", got.Error, err, want)
	}
}

func TestEveryTransformerCanBeProbed(t *testing.T) {
	files, _ := filepath.Glob(models + "*/model.safetensors")
	if len(files) == 0 {
		t.Fatal("no models")
	}
	for _, file := range files {
		dir := filepath.Dir(file)
		name := filepath.Base(dir)
		convolutional := strings.HasPrefix(name, "resnet") || strings.HasPrefix(name, "timm-")
		if got, err := Measure(t.Context(), open(t, dir), 1); (err != nil) != convolutional || got.Error > 0.1 {
			t.Errorf("%s: got %v, %v", dir, got.Error, err)
		}
	}
}

func TestMatricesStayInTheirFiles(t *testing.T) {
	allocated := func(vocabulary int) int64 {
		m := llama(t, vocabulary)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := Measure(t.Context(), m, 1); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return int64(after.TotalAlloc - before.TotalAlloc)
	}

	const more = 16000
	if growth := allocated(2000+more) - allocated(2000); growth > more*384 {
		t.Errorf("%d more weights take %d more bytes", more*384, growth)
	}
}

func TestReportsProgressAndStops(t *testing.T) {
	m := llama(t, 512)
	stopAt := func(last int) (reports int, err error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err = Measure(progress.With(ctx, func(string, int64, int64) {
			reports++
			if reports == last {
				cancel()
			}
		}), m, 1)
		return reports, err
	}

	all, err := stopAt(0)
	if err != nil || all < 5*7 {
		t.Fatalf("%d reports for five passes over seven matrices, %v", all, err)
	}
	for _, last := range []int{all / 10, all / 2, all} {
		if reports, err := stopAt(last); !errors.Is(err, context.Canceled) || reports > last+1 {
			t.Errorf("canceled at report %d: %d reports, %v", last, reports, err)
		}
	}
}

func TestCountsUpToItsTotal(t *testing.T) {
	var done, total int64
	ctx := progress.With(t.Context(), func(doing string, count, of int64) {
		if doing != "" {
			done, total = count, of
		}
	})

	if _, err := Measure(ctx, open(t, models+"llama"), 1); err != nil || done == 0 || done != total {
		t.Errorf("ended at %d of %d: %v", done, total, err)
	}
}

func TestAdaptersAndPyTorchFilesCanBeProbed(t *testing.T) {
	for dir, base := range map[string]string{
		"adapters/attention": "llama", "adapters/classifier": "distilbert", "adapters/conv1d": "gpt2", "adapters/patterns": "llama",
		"adapters/pooler": "bert", "adapters/rslora": "llama", "pickled/llama": "llama", "pickled/qwen2": "qwen2",
	} {
		m := open(t, models+base)
		if filepath.Dir(dir) == "pickled" { // safetensors would be preferred
			config, err := os.ReadFile(models + base + "/config.json")
			if err != nil {
				t.Fatal(err)
			}
			m.Files = fstest.MapFS{"config.json": {Data: config}}
		}

		m.Files = hub.Overlay(os.DirFS(models+dir), m.Files)
		if got, err := Measure(t.Context(), m, 1); err != nil || got.Error > 0.1 {
			t.Errorf("%s: got %v, %v", dir, got.Error, err)
		}
	}
}

func TestAdapterIsNotMerged(t *testing.T) {
	const layer = "base_model.model.model.layers.0.mlp.up_proj"
	var weights bytes.Buffer
	err := safetensors.Write(&weights, []safetensors.Tensor{
		{Name: layer + ".lora_A.weight", Shape: []int{1, 384}, F32: noise(384)},
		{Name: layer + ".lora_B.weight", Shape: []int{1500, 1}, F32: noise(1500)},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}

	m := llama(t, 512)
	m.Files = hub.Overlay(fstest.MapFS{
		"adapter_config.json":       {Data: []byte(`{"peft_type": "LORA", "r": 1, "lora_alpha": 2, "target_modules": ["up_proj"]}`)},
		"adapter_model.safetensors": {Data: weights.Bytes()},
	}, m.Files)
	if got, err := Measure(t.Context(), m, 1); err != nil || got.Error != llamaError {
		t.Errorf("got %v, %v; the base model has %v", got.Error, err, llamaError)
	}
}
