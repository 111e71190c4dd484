//go:build unix

package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

// A container often has only a temporary directory. The nodes of train, and their child processes, must find the downloads there too.
func TestDownloadsNeedNoHome(t *testing.T) {
	hubtest.Serve(t, map[string]string{"tiny/bert": hubtest.Folder(t, "bert")})
	served := t.TempDir()
	hubtest.Write(t, served, "texts.csv", hubtest.Texts(40))
	server := httptest.NewServer(http.FileServer(http.Dir(served)))
	defer server.Close()

	t.Chdir(t.TempDir())
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("HOME", os.DevNull)
	for _, name := range []string{"XDG_CACHE_HOME", "HF_HOME", "HF_HUB_CACHE", "HUGGINGFACE_HUB_CACHE"} {
		t.Setenv(name, "")
	}

	out, err := typed(t, "train", server.URL+"/texts.csv", "--target", "category", "--model", "hf://tiny/bert",
		"--set", "steps=1", "--workers", "1", "--out", "model.safetensors")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if _, err := os.Stat("model.safetensors"); err != nil {
		t.Error(err)
	}
}
