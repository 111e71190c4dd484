package cli

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
)

// A network that is exported and imported again gives the same predictions.
func TestImport(t *testing.T) {
	dir, job, path := untrained(t)
	file, to := filepath.Join(dir, "m.onnx"), filepath.Join(dir, "Net 1")
	if _, err := typed(t, "export", path, "--job", job, "--onnx", file); err != nil {
		t.Fatal(err)
	}
	for _, ext := range []string{"", ".safetensors", ".yaml"} {
		out, err := typed(t, "import", file, "--out", to+ext)
		if err != nil {
			t.Fatal(err)
		}
		if want := to + ".yaml: 1 layer, input Nx1\n" + to + ".safetensors: 2 tensors\n"; out != want {
			t.Errorf("--out %s printed %q, want %q", to+ext, out, want)
		}
	}
	text, err := os.ReadFile(to + ".yaml")
	if err != nil || !strings.Contains(string(text), "\nname: net-1-tuned\n") { // train must not replace the weights
		t.Fatalf("%v\n%s", err, text)
	}
	of := func(section string) string { // the line of the job
		_, rest, _ := strings.Cut(pricesJob, section+":")
		line, _, _ := strings.Cut(rest, "\n")
		return section + ":" + line + "\n"
	}
	again := filepath.Join(dir, "again.yaml")
	write(t, again, string(text)+of("data")+of("loss")+of("optimizer")+of("epochs")+of("global_batch")+of("lanes"))
	want, err := typed(t, "predict", path, "--job", job, "--data", "train")
	if err != nil {
		t.Fatal(err)
	}
	got, err := typed(t, "predict", "--job", again, "--data", "train")
	if err != nil || got != want || want == "" {
		t.Errorf("%v\nimported:\n%s\nexported:\n%s\n%s", err, got, want, text)
	}
}

// Networks for images of any size need the size of theirs.
func TestImportOfAnySize(t *testing.T) {
	file, to := filepath.Join("..", "format", "onnx", "testdata", "programs", "keras_any_size.onnx"), filepath.Join(t.TempDir(), "any")
	out, err := typed(t, "import", file, "--out", to, "--input", "9x10x1")
	if err != nil || !strings.Contains(out, "any.yaml: 6 layers, input Nx1x9x10\n") {
		t.Errorf("%v\n%s", err, out)
	}
	_, err = typed(t, "import", file, "--out", to, "--input", "")
	if !errors.Is(err, importer.ErrDynamicShape) || !regexp.MustCompile(`(?s)shape \?x\?x1:.*--input`).MatchString(err.Error()) {
		t.Errorf("without --input: error %v, want ErrDynamicShape with the shape and the flag", err)
	}
	for input, want := range map[string]string{
		"9x10x3": "has records of shape ?x?x1, which does not match the given shape [9 10 3]", "9x": "--input 9x: expected the shape of a record",
	} {
		if _, err := typed(t, "import", file, "--out", to, "--input", input); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--input %q: error %v, want %q", input, err, want)
		}
	}
}

func TestImportRefuses(t *testing.T) {
	dir := t.TempDir()
	bad := filepath.Join(dir, "bad.onnx")
	write(t, bad, "no protobuf")
	for file, want := range map[string]string{filepath.Join(dir, "none.onnx"): oserr.NotExist(), bad: "not a usable ONNX file"} {
		if _, err := typed(t, "import", file, "--out", filepath.Join(dir, "x")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", file, err, want)
		}
	}
}

// import says what an export has lost, and when a job would rescale the data.
func TestImportNotes(t *testing.T) {
	to := filepath.Join(t.TempDir(), "net")
	for args, want := range map[string]string{
		"dropout-dynamo":                         "no dropout, data.normalise=none, lockstep.torch.fit",
		"dropout-dynamo-train":                   "data.normalise=none",
		"dropout-dynamo-train --columns a,b,c,d": "",
		"batch_norm-dynamo":                      "no dropout, folded batch normalization, by 255, lockstep.torch.fit",
		"batch_norm-unoptimized-train":           "by 255",
		"tied-script":                            "no dropout, no longer tied, lockstep.torch.fit",
		"projection-dynamo":                      "no dropout, trains w, which, data.normalise=none, lockstep.torch.fit",
		"transposed-dynamo":                      "no dropout, lack w from, state_dict lacks, data.normalise=none, lockstep.torch.fit",
	} {
		words := strings.Fields(args)
		out, err := typed(t, append([]string{"import", filepath.Join(foreignNetworks, "modules", words[0]+".onnx"), "--out", to}, words[1:]...)...)
		var found []string
		for _, note := range []string{"no dropout", "folded batch normalization", "no longer tied", "lack w from", "state_dict lacks", "trains w, which", "data.normalise=none", "by 255", "lockstep.torch.fit"} {
			if strings.Contains(out, note) {
				found = append(found, note)
			}
		}
		if got := strings.Join(found, ", "); err != nil || got != want {
			t.Errorf("%s: %v, notes on %q, want %q:\n%s", args, err, got, want, out)
		}
	}
}
