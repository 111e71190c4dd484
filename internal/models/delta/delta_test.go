package delta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, path string, content []byte) string {
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)))
	return path
}

// example is a model with a tensor that it has trained, and others of each type that a base may have.
type example struct {
	tensors     []safetensors.Tensor
	base, whole []byte
}

func newExample(t testing.TB, seed uint64) (e example) {
	r := rand.New(rand.NewPCG(seed, 0))
	var entries []safetensors.Entry
	var data []byte
	for i, dtype := range []safetensors.DType{safetensors.F32, safetensors.F16, safetensors.BF16, safetensors.BF16, safetensors.F32} {
		model, begin := safetensors.Tensor{Name: "model." + string(rune('a'+i)), Shape: []int{20 + r.IntN(5), 20}}, len(data)
		for range model.Shape[0] * 20 {
			switch bits := uint16(r.IntN(0x7000)); {
			case dtype == safetensors.F32:
				model.F32 = append(model.F32, r.Float32())
				data, _ = binary.Append(data, binary.LittleEndian, model.F32[len(model.F32)-1])
			case dtype == safetensors.F16:
				model.F32, data = append(model.F32, safetensors.Half(bits)), binary.LittleEndian.AppendUint16(data, bits)
			default:
				model.BF16, data = append(model.BF16, bits), binary.LittleEndian.AppendUint16(data, bits)
			}
		}
		entries = append(entries, safetensors.Entry{Name: string(rune('a' + i)), DType: dtype, Shape: model.Shape, Size: int64(len(data) - begin)})
		e.tensors = append(e.tensors, model)
	}
	e.tensors[4].F32[399]++ // trained, with an unchanged beginning
	tied := e.tensors[2]
	tied.Name = "head"
	e.tensors = append(e.tensors, tied, safetensors.Tensor{Name: "count", Shape: []int{1}, I32: []int32{7}}, safetensors.Tensor{Name: "empty", Shape: []int{0}})
	r.Shuffle(len(e.tensors), func(i, j int) { e.tensors[i], e.tensors[j] = e.tensors[j], e.tensors[i] })
	var whole bytes.Buffer
	must(t, safetensors.Write(&whole, e.tensors, map[string]string{"job": "name: <x>\n"}))
	e.base, e.whole = append(safetensors.HeaderOf(entries, nil), data...), whole.Bytes()
	return e
}

// split returns the delta for a base at a path, or nil.
func (e example) split(t testing.TB, base string, inPlace bool) []byte {
	model, err := describe(bytes.NewReader(e.whole), int64(len(e.whole)))
	must(t, err)
	from := Sources{Files: []Base{{Name: "absent", Path: base + ".absent"}, {Name: "llama/model.safetensors", Path: base}}, InPlace: inPlace}
	p, err := from.Split(model, e.tensors, map[string]string{"job": "name: <x>\n"})
	if must(t, err); p == nil {
		return nil
	}
	var delta bytes.Buffer
	must(t, p.Write(&delta))
	return delta.Bytes()
}

func TestDeltaAndBaseGiveTheModel(t *testing.T) {
	for seed := range uint64(10) {
		e, dir := newExample(t, seed), t.TempDir()
		delta := e.split(t, write(t, filepath.Join(dir, "llama", "model.safetensors"), e.base), false)
		own, _, err := safetensors.ReadHead(bytes.NewReader(delta))
		if slices.Sort(own); err != nil || !slices.Equal(own, []string{"count", "empty", "model.e"}) || bytes.Contains(delta, []byte(dir)) {
			t.Fatalf("seed %d: the delta has %v, or a path: %v", seed, own, err)
		}
		f, err := Open(write(t, filepath.Join(dir, "delta.safetensors"), delta))
		must(t, err)
		must(t, iotest.TestReader(f, e.whole)) // also at odd offsets
		must(t, f.Close())
	}
}

func TestModelsWithLittleOfTheBaseStayWhole(t *testing.T) {
	e := newExample(t, 1)
	if e.split(t, write(t, filepath.Join(t.TempDir(), "other"), newExample(t, 2).base), false) != nil {
		t.Error("a model has another's base")
	}
	e.tensors = append(e.tensors, safetensors.Tensor{Name: "large", Shape: []int{10000}, F32: make([]float32, 10000)})
	var whole bytes.Buffer
	must(t, safetensors.Write(&whole, e.tensors, map[string]string{"job": "name: <x>\n"}))
	if e.whole = whole.Bytes(); e.split(t, write(t, filepath.Join(t.TempDir(), "base"), e.base), false) != nil {
		t.Error("a model that is mostly trained has a base")
	}
}

func TestBaseIsFoundByItsContent(t *testing.T) {
	e := newExample(t, 1)
	base, err := describe(bytes.NewReader(e.base), int64(len(e.base)))
	must(t, err)
	other := slices.Clone(e.base)
	other[len(other)/2]++
	for _, place := range []string{"", "out/renamed.safetensors", "out/llama/model.safetensors", "listed/x.safetensors", "hub/models--a--b/blobs/" + base.SHA256} {
		dir := t.TempDir()
		t.Setenv(PathVariable, filepath.Join(dir, "listed"))
		t.Setenv("HF_HUB_CACHE", filepath.Join(dir, "hub"))
		old := write(t, filepath.Join(dir, "old", "model.safetensors"), e.base)
		delta := write(t, filepath.Join(dir, "out", "delta.safetensors"), e.split(t, old, true))
		write(t, old, other)
		if place == "" {
			if _, err := Open(delta); !errors.Is(err, ErrNoBase) || !strings.Contains(err.Error(), base.SHA256) || !strings.Contains(err.Error(), old+" exists, but has different content") {
				t.Errorf("with another file in place of the base: %v", err)
			}
			continue
		}
		write(t, filepath.Join(dir, place), e.base)
		f, err := Open(delta)
		must(t, err)
		if got, err := io.ReadAll(f); err != nil || !bytes.Equal(got, e.whole) {
			t.Errorf("%s: the model differs: %v", place, err)
		}
		must(t, f.Close())
	}
}

func TestErrorsOfAMissingShardedBase(t *testing.T) {
	var from Sources
	var tensors []safetensors.Tensor
	dir := t.TempDir()
	for i, name := range []string{"shard-1", "shard-2"} {
		tensors = append(tensors, safetensors.Tensor{Name: name, Shape: []int{100 + i}, F32: make([]float32, 100+i)})
		var shard bytes.Buffer
		must(t, safetensors.Write(&shard, tensors[i:], nil))
		from.Files = append(from.Files, Base{Name: name, Path: write(t, filepath.Join(dir, name), shard.Bytes())})
	}
	model, err := blobstore.Describe(func(w io.Writer) error { return safetensors.Write(w, tensors, nil) })
	must(t, err)
	p, err := from.Split(model, tensors, nil)
	must(t, err)
	var delta bytes.Buffer
	must(t, p.Write(&delta))
	if _, err := Open(write(t, filepath.Join(t.TempDir(), "delta"), delta.Bytes())); !errors.Is(err, ErrNoBase) || !strings.Contains(err.Error(), "shard-1, shard-2") {
		t.Errorf("without the base: %v", err)
	}
	if _, err := Search(pathscope.Below(dir), "/delta")(p.Base[0]); !errors.Is(err, ErrNoBase) || !strings.Contains(err.Error(), "not uploaded") {
		t.Errorf("in an upload: %v", err)
	}
}

// readDamaged reads any bytes as a delta. Those that are accepted must give as many bytes as they promise.
func readDamaged(t *testing.T, base string, delta []byte) {
	d, _ := Read(bytes.NewReader(delta), int64(len(delta)))
	if d == nil || d.Model.Size > 1<<20 {
		return
	}
	file, err := os.Open(write(t, filepath.Join(t.TempDir(), "delta"), delta))
	must(t, err)
	f, err := Join(file, func(Base) (*os.File, error) { return os.Open(base) })
	must(t, err)
	defer f.Close()
	got, err := blobstore.Describe(func(w io.Writer) error { _, err := io.Copy(w, f); return err })
	if err == nil && got.Size != d.Model.Size || err == nil && got != d.Model && f.Verify(got.SHA256) == nil {
		t.Errorf("read %v, want %v or an error", got, d.Model)
	}
}

func TestDamagedManifests(t *testing.T) {
	e, r := newExample(t, 1), rand.New(rand.NewPCG(1, 1))
	base := write(t, filepath.Join(t.TempDir(), "base"), e.base)
	delta := e.split(t, base, false)
	for i := range binary.LittleEndian.Uint64(delta) + 8 {
		if damaged := slices.Clone(delta); damaged[i] >= '0' && damaged[i] <= '9' {
			damaged[i] = "-0123456789"[r.IntN(11)]
			readDamaged(t, base, damaged)
		}
	}
	for _, change := range [][2]string{{`\"file\":0`, `\"file\":1`}, {`\"base\":[`, `\"base\":{`}, {`\"offset\":`, `\"offset\"1`}, {`\"tensors\"`, `\"sensors\"`}} {
		damaged := bytes.Replace(delta, []byte(change[0]), []byte(change[1]), 1)
		if _, err := Read(bytes.NewReader(damaged), int64(len(damaged))); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", change[1], err)
		}
	}
}

func FuzzDelta(f *testing.F) {
	e := newExample(f, 1)
	base := write(f, filepath.Join(f.TempDir(), "base"), e.base)
	f.Add(e.split(f, base, false))
	f.Fuzz(func(t *testing.T, delta []byte) { readDamaged(t, base, delta) })
}
