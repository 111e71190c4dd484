package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestImportAndTrainKeepFilesOfOtherOrigins(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	const job = "name: net\ndata: {format: csv, train: rows.csv, target: y}\nmodel: [dense: 1]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n"
	write(t, "rows.csv", "a,y\n1,2.5\n2,4.5\n3,6.5\n4,8.5\n")
	write(t, "net.yaml", job)
	write(t, "net.safetensors", "copied from elsewhere")

	typedLine(t, "train net.yaml --workers 1 --threads 1")
	if readText(t, "net.1.safetensors") != "copied from elsewhere" {
		t.Error("train did not keep the copied file")
	}

	trained := contentOf(t, "net.safetensors")
	typedLine(t, "export net.safetensors --onnx net.onnx")
	typedLine(t, "import net.onnx")
	if readText(t, "net.1.yaml") != job {
		t.Error("import did not keep the job file")
	}
	if !bytes.Equal(contentOf(t, "rows.safetensors"), trained) {
		t.Error("import did not keep the model")
	}

	if out := typedLine(t, "import net.onnx --columns a"); strings.Contains(out, "moved to") {
		t.Errorf("import did not replace its own files:\n%s", out)
	}
}

func TestCertsKeepOtherKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "web.pem", "a web server's certificate")
	write(t, "web-key.pem", "its key")

	for range 2 {
		typedLine(t, "certs web --role view --dir .")
	}
	if readText(t, "web.1.pem") != "a web server's certificate" || readText(t, "web-key.1.pem") != "its key" {
		t.Error("the files of the web server were not kept")
	}
	if _, err := os.Stat("web.2.pem"); err == nil {
		t.Error("a renewal did not replace the earlier certificate")
	}

	key := readText(t, "ca-key.pem")
	if _, err := typed(t, "certs", "ca-key", "--dir", "."); err == nil || readText(t, "ca-key.pem") != key {
		files, _ := filepath.Glob("*") // The pattern is well formed.
		t.Errorf("a certificate named ca-key returned %v, and left %v", err, files)
	}
}
