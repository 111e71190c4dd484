package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// Both files have the weights of the model, and the safetensors file equals the model file.
func TestExport(t *testing.T) {
	dir, job, path := untrained(t)
	to, copied := filepath.Join(dir, "out", "m.onnx"), filepath.Join(dir, "copy.safetensors")
	out, err := typed(t, "export", path, "--job", job, "--onnx", to, "--safetensors", copied)
	if err != nil {
		t.Fatal(err)
	}
	if want := copied + ": 2 tensors\n" + to + ": input Nx1, output Nx1 for N records\n"; out != want {
		t.Errorf("printed %q, want %q", out, want)
	}
	f, err := os.Open(to)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	m, err := onnx.Read(f, onnx.Beside(to))
	if err != nil || len(m.Tensors()) != 2 || m.Tensors()[0].Name != "price.weight" {
		t.Errorf("read %v, %v", m, err)
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(copied); err != nil || string(got) != string(want) {
		t.Errorf("the copy is not the model: %v", err)
	}
}

func TestExportHuggingFace(t *testing.T) {
	const models = "../models/pretrained/testdata/"
	photo, err := os.ReadFile(models + "photo.png")
	if err != nil {
		t.Fatal(err)
	}
	records, to := t.TempDir(), filepath.Join(t.TempDir(), "new", "vit")
	if err := os.CopyFS(records, fstest.MapFS{"hat/a.png": {Data: photo}}); err != nil {
		t.Fatal(err)
	}
	if out, err := typed(t, "export", models+"vit", "--hf", to, "--records", records); err != nil || !strings.HasPrefix(out, to+": written") {
		t.Fatalf("printed %q, %v", out, err)
	}
	if card, err := os.ReadFile(filepath.Join(to, "README.md")); err != nil || !strings.Contains(string(card), "| loss | ") {
		t.Errorf("the model card has no metrics: %v\n%s", err, card)
	}
	want, _ := typed(t, "predict", models+"vit", "--records", records, "--top", "3")
	if got, err := typed(t, "predict", to, "--records", records, "--top", "3"); err != nil || got != want || !strings.Contains(got, "hat") {
		t.Errorf("the folder predicts %q, %v; want %q", got, err, want)
	}
	if _, err := typed(t, "export", models+"vit", "--hf", to); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("a second export: %v", err)
	}
}

func TestExportRefuses(t *testing.T) {
	dir, job, path := untrained(t)
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"nothing to write":     {[]string{path, "--job", job}, "give --onnx FILE or --safetensors FILE"},
		"output without flag":  {[]string{path, "x.onnx"}, "also got x.onnx"},
		"records without flag": {[]string{path, "test.csv", "--hf", "out"}, "--records"},
		"adapter alone":        {[]string{path, "--onnx", "x.onnx", "--adapter"}, "together with --hf DIR"},
		"not pretrained":       {[]string{path, "--hf", filepath.Join(dir, "hf")}, "not fine-tuned from a pretrained"},
		"no job":               {[]string{silent(t, path), "--onnx", "x.onnx"}, "--job is missing"},
		"no model":             {[]string{"--job", job, "--onnx", "x.onnx"}, "no model file"},
		"a directory":          {[]string{path, "--job", job, "--onnx", dir}, dir},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := typed(t, append([]string{"export"}, c.args...)...)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v, want %q", err, c.want)
			}
		})
	}
}
