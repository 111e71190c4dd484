package prepare

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestDigests(t *testing.T) {
	spec, err := job.Decode("job.yaml", []byte(`{name: t, data: {format: images, size: 8, train: pets}, start: {weights: w.safetensors},
  model: [flatten, dense: 2], loss: cross_entropy, optimizer: sgd, epochs: 1, global_batch: 8}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	digests := func(files string) map[string]string {
		root := t.TempDir()
		for file := range strings.FieldsSeq(files) {
			name, content, _ := strings.Cut(file, "=")
			name = filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		all, err := Digests(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	mine := digests("pets/cat/1.png=a w.safetensors=w")
	for files, same := range map[string]bool{
		"pets/cat/1.png=a w.safetensors=w pets/.DS_Store=x": true,
		"pets/cat/1.png=b w.safetensors=w":                  false,
		"pets/dog/1.png=a w.safetensors=w":                  false,
		"pets/cat/1.png=a w.safetensors=v":                  false,
		"pets/cat/1.png=a w.safetensors=w pets/cat/2.png=a": false,
	} {
		if maps.Equal(digests(files), mine) != same {
			t.Errorf("%s: want same = %v", files, same)
		}
	}
	if got := digests("pets/.keep="); len(got) != 0 {
		t.Errorf("without files: %v", got)
	}
}
