package delta

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// A model that continued an earlier result needs only the published weights, under any names and in narrower types.
func TestPublishedModelStandsInForAResult(t *testing.T) {
	e, dir, cache := newExample(t, 1), t.TempDir(), t.TempDir()
	t.Setenv("HF_HUB_CACHE", cache)
	e.tensors[slices.IndexFunc(e.tensors, func(t safetensors.Tensor) bool { return t.Name == "model.e" })].Name = "e.lora_A.weight"
	var whole, earlier bytes.Buffer
	must(t, safetensors.Write(&whole, e.tensors, map[string]string{"job": "name: <x>\n"}))
	must(t, safetensors.Write(&earlier, e.tensors, map[string]string{jobKey: "name: earlier"}))
	e.whole = whole.Bytes()
	result := write(t, filepath.Join(dir, "earlier.safetensors"), earlier.Bytes())
	path := write(t, filepath.Join(dir, "next.safetensors"), e.split(t, result, true))
	write(t, result, newExample(t, 2).whole)

	for place, scope := range map[string]*pathscope.Scope{
		filepath.Join(dir, "base", "model.safetensors"):                             nil,
		filepath.Join(cache, "models--a--b", "snapshots", "1", "model.safetensors"): nil,
		filepath.Join(dir, UploadDir, "hash"):                                       pathscope.Below(dir),
	} {
		write(t, place, e.base)
		file, err := os.Open(path)
		must(t, err)
		f, err := JoinAt(file, scope, path)
		must(t, err)
		must(t, errors.Join(iotest.TestReader(f, e.whole), f.Close()))
		if base, err := Locate(scope, path); err != nil || len(base) != 1 || base[0].Path != place || base[0].Size != int64(len(e.base)) {
			t.Errorf("the base is %v, want %s: %v", base, place, err)
		}
		entries, _, err := safetensors.ReadLayout(bytes.NewReader(e.base), int64(len(e.base)))
		must(t, err)
		other := slices.Clone(e.base)
		other[entries[0].Offset+minTensor]++
		write(t, place, other)
		if _, err := Locate(scope, path); !errors.Is(err, ErrNoBase) || !strings.Contains(err.Error(), "did not find the tensor model.a") {
			t.Errorf("with another weight in %s: %v", place, err)
		}
		must(t, os.Remove(place))
	}
}
