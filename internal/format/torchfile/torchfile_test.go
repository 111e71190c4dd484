package torchfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

func formats() []string { return []string{"zip.bin", "protocol4.bin", "legacy.bin"} }

func file(t testing.TB, name string) []byte {
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// read returns the tensors of a file. Whatever Open accepts must be valid safetensors.
func read(t testing.TB, data []byte) ([]safetensors.Tensor, error) {
	r, err := Open(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		if !errors.Is(err, ErrFormat) {
			t.Fatalf("%v is not ErrFormat", err)
		}
		return nil, err
	}
	tensors, _, err := safetensors.ReadBF16(r, r.Size())
	if err != nil {
		t.Fatal(err)
	}
	return tensors, nil
}

func TestFilesOfPyTorch(t *testing.T) {
	want, _, err := safetensors.ReadBF16(bytes.NewReader(file(t, "expected.safetensors")), 0)
	if err != nil {
		t.Fatal(err)
	}
	byName := func(a, b safetensors.Tensor) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(want, byName)
	for _, name := range formats() {
		data := file(t, name)
		got, err := read(t, data)
		slices.SortFunc(got, byName)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Fatalf("%s: %v\n%s", name, err, diff)
		}
		r, _ := Open(bytes.NewReader(data), int64(len(data)))
		whole, _ := io.ReadAll(io.NewSectionReader(r, 0, r.Size()))
		if err := iotest.TestReader(r, whole); err != nil {
			t.Errorf("%s, in pieces: %v", name, err)
		}
	}
}

func TestEntryOfACheckpoint(t *testing.T) {
	data := file(t, "nested.bin")
	if _, err := OpenEntry(bytes.NewReader(data), int64(len(data)), "absent"); !errors.Is(err, ErrFormat) {
		t.Errorf("an absent key gives the error %v", err)
	}
	r, err := OpenEntry(bytes.NewReader(data), int64(len(data)), "model")
	if err != nil {
		t.Fatal(err)
	}
	if got, _, err := safetensors.Read(r); err != nil || len(got) != 1 || got[0].Name != "x" {
		t.Errorf("tensors %v, error %v", got, err)
	}
}

// legacy returns a file with a pickle, and a storage "0" of the int32 from 0 to count-1.
func legacy(pickle string, count int) []byte {
	data := []byte("\x80\x02" + legacyMagic + ".M\xe9\x03.}U\x0dlittle_endian\x88s." + pickle + ".]U\x010a.")
	data = binary.LittleEndian.AppendUint64(data, uint64(count))
	for i := range count {
		data = binary.LittleEndian.AppendUint32(data, uint32(i))
	}
	return data
}

// viewOf returns the opcodes of a tensor in the storage of legacy.
func viewOf(count, offset int, shape, strides []int) string {
	ints := func(all ...int) (ops string) {
		for _, n := range all {
			ops += "\x8a\x08" + string(binary.LittleEndian.AppendUint64(nil, uint64(n)))
		}
		return ops
	}
	return fmt.Sprintf("ctorch._utils\n_rebuild_tensor\n((U\x07storagectorch\nIntStorage\nU\x010U\x03cpu%sNtQ%s(%st(%sttR",
		ints(count), ints(offset), ints(shape...), ints(strides...))
}

func TestRefusalsNameTheirCause(t *testing.T) {
	x := func(offset int, shape, strides []int) []byte {
		return legacy("}U\x01x"+viewOf(4, offset, shape, strides)+"s", 4)
	}
	for _, c := range []struct {
		want string
		data []byte
	}{
		{`"torch.nn.modules.linear.Linear"`, file(t, "module.bin")},
		{"_rebuild_sparse_tensor", file(t, "sparse.bin")},
		{"not a state dict", file(t, "nested.bin")},
		{"so it was not written by torch.save", file(t, "expected.safetensors")},
		{"so it was not written by torch.save", nil},
		{"incomplete", file(t, "zip.bin")[:2000]},
		{"little-endian", bytes.Replace(file(t, "zip.bin"), []byte("little"), []byte("big   "), 1)},
		{`"builtins.print"`, legacy("cbuiltins\nprint\n)R", 0)},
		{`"builtins.print"`, legacy("\x8c\x08builtins\x8c\x05print\x93)R", 0)},
		{"opcode 0x69", legacy("(ibuiltins\nprint\n", 0)},
		{"per string", legacy("X\xff\xff\xff\xff", 0)},
		{"8388608 bytes in total", legacy(strings.Repeat("\x95........", maxPickleBytes/9+1), 0)},
		{"does not fit", x(1, []int{4}, []int{1})},
		{"does not fit", x(0, []int{1 << 32, 1 << 32}, []int{0, 0})},
		{"invalid", x(3, []int{4}, []int{-1})},
		{"more than 16 times", x(0, []int{1 << 30}, []int{0})},
	} {
		if _, err := read(t, c.data); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}

// A view is accepted exactly if its elements lie in the storage. The dict is an OrderedDict of Python 2.
func TestRandomViews(t *testing.T) {
	const count = 40
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		offset := random.IntN(count)
		shape, strides, want := []int{}, []int{}, []int32{int32(offset)}
		for range random.IntN(4) {
			n, stride, longer := random.IntN(5), random.IntN(7), []int32{}
			for _, at := range want {
				for i := range n {
					longer = append(longer, at+int32(i*stride))
				}
			}
			shape, strides, want = append(shape, n), append(strides, stride), longer
		}
		got, err := read(t, legacy("ccollections\nOrderedDict\n]](U\x01x"+viewOf(count, offset, shape, strides)+"ea\x85R", count))
		fits := len(want) == 0 || slices.Max(want) < count
		if fits != (err == nil) || fits && (!slices.Equal(got[0].I32, want) || !slices.Equal(got[0].Shape, shape)) {
			t.Fatalf("offset %d, shape %v, strides %v: %v, %v; want %v", offset, shape, strides, got, err, want)
		}
	}
}

func TestDamagedFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for _, name := range formats() {
		whole := file(t, name)
		for range 500 {
			n := random.IntN(len(whole))
			if _, err := read(t, whole[:n]); err == nil {
				t.Fatalf("%s: the first %d bytes were accepted", name, n)
			}
			changed := slices.Clone(whole)
			changed[n] = byte(random.Uint32())
			_, _ = read(t, changed) // read checks either result
		}
	}
}

func FuzzOpen(f *testing.F) {
	for _, name := range formats() {
		f.Add(file(f, name))
	}
	f.Add(legacy("}U\x01x"+viewOf(6, 0, []int{2, 3}, []int{1, 2})+"s", 6))
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = read(t, data) })
}
