package mixedprobe

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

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

func TestResultIsPinned(t *testing.T) {
	const want = 0.03733195531905692
	m := llama(t, 512)
	for threads, isa := range map[int]string{1: "", 3: "portable"} {
		t.Setenv("LOCKSTEP_ISA", isa)
		if got, err := Measure(t.Context(), m, threads); err != nil || got.Error != want {
			t.Errorf("%d threads: got %v, %v; want %v", threads, got.Error, err, want)
		}
	}
}

func TestEveryTransformerCanBeProbed(t *testing.T) {
	files, _ := filepath.Glob("../../../pkg/pretrained/testdata/*/model.safetensors")
	if len(files) == 0 {
		t.Fatal("no models")
	}
	for _, file := range files {
		dir := filepath.Dir(file)
		convolutional, _ := filepath.Match("*resne*", filepath.Base(dir))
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
