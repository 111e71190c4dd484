package pretrained

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// internal/format/torchfile/testdata/golden.py writes testdata/pickled.
func TestPickledWeightsEqualSafetensors(t *testing.T) {
	for _, name := range []string{"llama", "qwen2"} {
		g, files, hash := readGolden(t, name), fstest.MapFS{}, sha256.New()
		for _, path := range append(must(filepath.Glob("testdata/pickled/"+name+"/*")), "testdata/"+name+"/config.json") {
			data := must(os.ReadFile(path))
			if files[filepath.Base(path)] = (&fstest.MapFile{Data: data}); isPickled(path) {
				hash.Write(data)
			}
		}
		f, plan := must(Open(files)), g.trainer(t, "", Options{Mode: Full}).Plan()
		n := must(Build(f.Config, Options{Mode: Full, Output: Tokens}))
		if err := f.UntieHead(n); err != nil || !cmp.Equal(f.Config, g.folder.Config) {
			t.Errorf("%s: the head was untied: %v", name, err)
		}
		want, _, err := g.folder.Weights(n, plan.Tensors())
		if err != nil || len(want) == 0 || len(must(f.Shapes(n, plan.Tensors()))) != len(want) {
			t.Fatalf("%s: %d tensors, %v", name, len(want), err)
		}
		for _, read := range []func(*Network, []nn.Tensor) ([]nn.Tensor, string, error){f.Weights, f.Streams} {
			got, digest, err := read(n, plan.Tensors())
			if err != nil || digest != fmt.Sprintf("%x", hash.Sum(nil)) {
				t.Fatalf("%s: digest %s, %v", name, digest, err)
			}
			for i, w := range got {
				if loaded := must(safetensors.Tensor{Shape: w.Shape, F32: w.F32, Stream: w.Stream}.Load()); !cmp.Equal(loaded.F32, want[i].F32) {
					t.Errorf("%s: %s differs", name, w.Name)
				}
			}
		}
		files["pytorch_model.bin"] = &fstest.MapFile{Data: []byte(lfsPointer)}
		if _, err := f.Shapes(n, plan.Tensors()); err == nil || !strings.Contains(err.Error(), "git lfs pull") {
			t.Errorf("%s: %v", name, err)
		}
		files["model.safetensors"] = &fstest.MapFile{}
		if names := must(f.WeightFiles()); len(names) != 1 || isPickled(names[0]) {
			t.Errorf("%s: %v are preferred to safetensors", name, names)
		}
	}
}
