package dataset

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const arraysRoot = "testdata/arrays"

var arraysSection = map[string]any{"format": "arrays", "train": "stored.npz", "inputs": []any{"x", "ids", "flag"},
	"tokens": map[string]any{"ids": 400}, "target": "tags", "classes": 4, "ignore": -100}

// npyFile returns an array of a dtype such as <f4, with a shape such as "3, 2".
func npyFile(dtype, shape string, values any) []byte {
	header := fmt.Sprintf("{'descr': '%s', 'fortran_order': False, 'shape': (%s)}", dtype, shape)
	b, _ := binary.Append(append(binary.LittleEndian.AppendUint16([]byte("\x93NUMPY\x01\x00"), uint16(len(header))), header...), binary.LittleEndian, values)
	return b
}

// npzFile stores the arrays x and y.
func npzFile(x, y []byte) []byte {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for i, name := range []string{"x.npy", "y.npy"} {
		w, _ := z.CreateHeader(&zip.FileHeader{Name: name}) // to memory
		_, _ = w.Write([][]byte{x, y}[i])
	}
	_ = z.Close()
	return b.Bytes()
}

func TestArraysOfEveryFile(t *testing.T) {
	want := []nn.Column{{}, {}, {F32: []float32{1, 0, 1, 0}}, {I32: []int32{3, 0, 0, 2, 3, 0, 1, 2, 0, 0, 1, 0}, Mask: slices.Repeat([]float32{1, 1, 0}, 4)}}
	for i := range 4 * 24 {
		want[0].F32 = append(want[0].F32, float32(24+i)/4)
	}
	for i := range int32(4 * 3) {
		want[1].I32 = append(want[1].I32, 20*(3+i))
	}
	digests := map[string]bool{}
	for _, file := range []string{"stored.npz", "compressed.npz", "fortran.npz", "folder", "plain.safetensors"} {
		spec, m, _ := build(t, with(arraysSection, map[string]any{"train": map[string]any{"path": file, "skip": 1, "take": 4}}), arraysRoot)
		b := all(t, open(t, spec, arraysRoot, m, ""))
		if diff := cmp.Diff(want, slices.Concat(b.Inputs, b.Targets)); diff != "" {
			t.Errorf("%s: %s", file, diff)
		}
		const input = "[{x {[2 3 4] 0 false <nil>} 0 []} {ids {[3] 400 false <nil>} 0 []} {flag {[1] 0 false <nil>} 0 []}]"
		if got := fmt.Sprint(InputOf(m).Features); got != input {
			t.Errorf("%s has the inputs %s", file, got)
		}
		digests[m.Digest()] = true
	}
	if len(digests) != 1 {
		t.Errorf("the same records have %d manifests", len(digests))
	}
}

func TestArraysOfEveryType(t *testing.T) {
	want := map[byte][]float32{'u': {0, 1, 200}, 'i': {0, 1, -100}, 'f': {0, 1.5, -100}}
	for file, count := range map[string]int{"types.npz": 22, "types.safetensors": 12} {
		spec, m, _ := build(t, map[string]any{"format": "arrays", "train": file}, arraysRoot)
		b := all(t, open(t, spec, arraysRoot, m, ""))
		for i, f := range m.Input.Features {
			if got := b.Inputs[i].F32; !slices.Equal(got, want[f.Name[0]]) || len(b.Inputs) != count {
				t.Errorf("%s: %s, one of %d, is %v", file, f.Name, len(b.Inputs), got)
			}
		}
	}
}

// The blocks in which Fortran order is transposed end inside the array.
func TestArraysInFortranOrderOfSeveralBlocks(t *testing.T) {
	tier.From(t, tier.CI)
	const records, width = 1030, 4100
	values := make([]float64, records*width)
	for i := range values {
		values[i] = float64(i%records*width + i/records)
	}
	x := bytes.Replace(npyFile("<f8", fmt.Sprint(records, ",", width), values), []byte("False"), []byte("True "), 1)
	root := writeFiles(t, map[string][]byte{"x.npy": x, "a.npz": npzFile(x, nil)})
	for _, file := range []string{"x.npy", "a.npz"} {
		spec, m, _ := build(t, map[string]any{"format": "arrays", "train": file, "inputs": "x"}, root)
		for i, v := range all(t, open(t, spec, root, m, "")).Inputs[0].F32 {
			if v != float32(i) {
				t.Fatalf("%s: number %d is %v", file, i, v)
			}
		}
	}
}

func TestArraysAreSplitAtRandom(t *testing.T) {
	x, y := make([]int32, 100), make([]int8, 100)
	for i := range x {
		x[i], y[i] = int32(i), int8(i/50) // sorted by class
	}
	root := writeFiles(t, map[string][]byte{"a.npz": npzFile(npyFile("<i4", "100,", x), npyFile("|i1", "100,", y))})
	spec := decodeSpec(t, map[string]any{"format": "arrays", "train": "a.npz", "target": "y", "classes": 2,
		"test": map[string]any{"fraction": 0.2, "stratify": true}, "validation": map[string]any{"fraction": 0.25}})
	splits, seen, err := Inspect(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	var got []float32
	for m, records := range map[*shard.Manifest]int64{splits.Train: 60, splits.Test: 20, splits.Validation: 20} {
		if got = append(got, all(t, open(t, spec, root, m, "")).Inputs[0].F32...); m.Records != records {
			t.Errorf("the %s set has %d records", m.Split, m.Records)
		}
	}
	if slices.Sort(got); len(slices.Compact(got)) != 100 || fmt.Sprint(seen.Test.Classes) != "[{0 10} {1 10}]" || len(seen.Warnings) > 0 {
		t.Errorf("the splits have %v, the test set %v; warnings: %v", got, seen.Test.Classes, seen.Warnings)
	}
}

func TestSummaryOfArrays(t *testing.T) {
	_, seen, err := Inspect(t.Context(), decodeSpec(t, with(arraysSection, map[string]any{"inputs": []any{"ids", "flag"}})), arraysRoot)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]PartColumn{{Name: "ids", Type: "id", Shape: []int{3}},
		{Name: "flag", Type: "number", Shape: []int{1}, Low: new(0.0), High: new(1.0), Mean: new(0.5), Deviation: new(0.5)},
		{Name: "tags", Type: "category", Role: "target", Shape: []int{3}, Missing: 6}}, seen.Train.Columns); diff != "" {
		t.Error(diff)
	}
}

func TestArraysOfAFolderAreItsNpyFiles(t *testing.T) {
	x := npyFile("|u1", "2,", []byte{1, 2})
	root := writeFiles(t, map[string][]byte{"x.npy": x, "._x.npy": {0}, "notes.txt": {0}})
	spec, _, _ := build(t, map[string]any{"format": "arrays", "train": "."}, root)
	if files, err := spec.FilesBelow(t.Context(), root); err != nil || !slices.Equal(files, []string{filepath.Join(root, "x.npy")}) {
		t.Errorf("the files are %v, %v", files, err)
	}
}

func TestBadArrays(t *testing.T) {
	type fields = map[string]any
	x, y := npyFile("<f4", "2, 2", []float32{1, 2, 3, 4}), npyFile("<i8", "2,", []int64{0, 2})
	holding := func(v float64) []byte { return npzFile(npyFile("<f8", "2, 1, 2", []float64{0, 0, 0, v}), y) }
	good, tokens := npzFile(x, y), fields{"tokens": fields{"x": 5}}
	tensors, _ := os.ReadFile(arraysRoot + "/plain.safetensors")
	var got strings.Builder
	for _, c := range []struct {
		name        string
		train, test []byte
		fields      fields
	}{
		{"NaN", holding(math.NaN()), nil, nil},
		{"infinity", holding(math.Inf(1)), nil, nil},
		{"an additive mask", holding(math.Inf(-1)), nil, nil},
		{"an infinite target", holding(math.Inf(-1)), nil, fields{"target": "x"}},
		{"too large", holding(1e39), nil, nil},
		{"a large integer", npzFile(npyFile("<i8", "2,", []int64{1 << 24, 1<<24 + 1}), y), nil, nil},
		{"a large token", holding(5), nil, tokens},
		{"a negative token", holding(-1), nil, tokens},
		{"half a token", holding(0.5), nil, tokens},
		{"tokens of no input", good, nil, fields{"tokens": fields{"y": 5}}},
		{"a large class", good, nil, fields{"classes": 2}},
		{"a negative class", holding(-100), nil, fields{"target": "x", "classes": 2}},
		{"no class", holding(math.NaN()), nil, fields{"target": "x", "classes": 2}},
		{"strata of numbers", good, nil, fields{"test": fields{"fraction": 0.5, "stratify": true}}},
		{"other counts", npzFile(x, npyFile("|u1", "3,", []byte{0, 1, 0})), nil, nil},
		{"another shape", good, holding(0), nil},
		{"another type", npzFile(npyFile("|u1", "2, 1, 2", ramp(4)), y), holding(0.5), nil},
		{"another name", good, nil, fields{"target": "yy"}},
		{"a lone array", x, nil, nil},
		{"no axis", npzFile(npyFile("<f4", "", float32(1)), y), nil, nil},
		{"an empty axis", npzFile(npyFile("<f4", "2, 0", []byte{}), y), nil, nil},
		{"no records", npzFile(npyFile("<f4", "0, 2", []byte{}), y), nil, nil},
		{"a huge shape", npzFile(npyFile("<f4", "2, 4294967296, 4294967296", []byte{}), y), nil, nil},
		{"objects", npzFile(npyFile("|O", "2,", ramp(9)), y), nil, nil},
		{"complex numbers", npzFile(npyFile("<c8", "2,", ramp(16)), y), nil, nil},
		{"a short array", npzFile(x[:len(x)-1], y), nil, nil},
		{"a short header", npzFile(x[:20], y), nil, nil},
		{"a short archive", good[:len(good)-30], nil, nil},
		{"a changed byte", bytes.Replace(good, []byte{0, 0, 0x80, 0x40}, []byte{0, 1, 0x80, 0x40}, 1), nil, nil},
		{"short tensors", tensors[:len(tensors)-1], nil, nil},
		{"a table", []byte("x,y\n1,2\n3,4\n"), nil, nil},
		{"nothing", []byte{}, nil, nil},
	} {
		section := with(fields{"format": "arrays", "train": "train", "target": "y"}, c.fields)
		if c.test != nil {
			section["test"] = "test"
		}
		_, _, err := Build(t.Context(), decodeSpec(t, section), writeFiles(t, map[string][]byte{"train": c.train, "test": c.test}))
		fmt.Fprintf(&got, "%s: %v\n", c.name, err)
	}
	golden(t, "arrays/errors.txt", got.String())
}

// New records need no target, may have another dtype, and do not end at a bad one.
func TestNewArrays(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"train.npz": npzFile(npyFile("|u1", "2, 2, 2", ramp(8)), npyFile("|u1", "2,", ramp(2))),
		"new.npy": npyFile("<f4", "3, 2, 2", []float32{0, 0, float32(math.NaN()), 0, 1, 2, 3, 0.5, 1, 2, 3, 0.5})})
	spec, m, _ := build(t, map[string]any{"format": "arrays", "train": "train.npz", "target": "y"}, root)
	file, err := StreamRecords(spec, filepath.Join(root, "new.npy"), m)
	values, valuesErr := NewValues(spec, m)
	if err != nil || valuesErr != nil {
		t.Fatal(err, valuesErr)
	}
	const good, shape = `^\[1 2 3 0\.5\]$`, `^input "x" .*not an array.*\(2, 2\).*nested lists.* 4 numbers`
	var got []string
	for _, s := range []*Stream{file, values.Stream([]float64{1, 2, 3, 0.5}, [2][]float32{{1, 2}, {3, 0.5}}, json.RawMessage(`{"x": [[true, 2], [3, 5e-1]]}`),
		[]int{1, 2}, [][]int{{1, 2, 3}, {4}}, []any{1, 2, 3, "4"}, []any{1, 2, 3, nil}, map[string]any{"z": 1})} {
		b := s.NewBatch(1)
		if err := s.Each(t.Context(), func(r *Record) error {
			if r.Err != nil {
				got = append(got, r.Err.Msg)
				return nil
			}
			s.Put(b, 0, r)
			got = append(got, fmt.Sprint(b.Inputs[0].F32))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{`NaN at \[1, 0\].*replace.*remove`, good, good, good, good, good,
		shape, shape, shape, shape, `input "x" .*missing.*\(2, 2\)`}
	if !slices.EqualFunc(want, got, matches) {
		t.Errorf("got %q, want matches of %q", got, want)
	}
}

func TestPixelsDoNotMoveWithoutTheirTarget(t *testing.T) {
	in := nn.Input{Features: []nn.Feature{{Name: "x", Value: nn.Value{Shape: []int{3, 8, 8}}}}, Targets: []nn.Target{{Kind: nn.TargetClass, Classes: 2}}}
	for kind, moves := range map[string]bool{"crop": true, "flip": true, "rotation": true, "resize_crop": true, "erase": false, "mixup": false} {
		for _, shape := range [][]int{nil, {8, 8}} {
			in.Targets[0].Shape = shape
			node := nn.Node{Kind: kind, Fields: map[string]map[string]any{"crop": {"padding": 1}, "rotation": {"degrees": 5}}[kind]}
			if _, err := CheckAugment([]nn.Node{node}, in); (err != nil) != (moves && shape != nil) {
				t.Errorf("%s with a target of shape %v: %v", kind, shape, err)
			}
		}
	}
}

// A file that ends early is refused. With a changed byte, an .npz file is refused or has the same records.
func TestDamagedArrays(t *testing.T) {
	root, spec := t.TempDir(), decodeSpec(t, arraysSection)
	_, want, _ := build(t, arraysSection, arraysRoot)
	read := func(file []byte) *shard.Manifest {
		if err := os.WriteFile(filepath.Join(root, "stored.npz"), file, 0o600); err != nil {
			t.Fatal(err)
		}
		if m, _, err := Build(t.Context(), spec, root); err == nil {
			return m
		}
		return nil
	}
	for _, name := range []string{"stored.npz", "fortran.npz", "plain.safetensors"} {
		good, err := os.ReadFile(filepath.Join(arraysRoot, name))
		if err != nil {
			t.Fatal(err)
		}
		for at := 0; at < len(good); at += tier.Pick(37, 1) {
			changed := slices.Clone(good)
			changed[at] ^= 1 << (at % 8)
			if m := read(changed); m != nil && name != "plain.safetensors" && m.Digest() != want.Digest() {
				t.Errorf("%s has other records after a change of byte %d", name, at)
			}
			if m := read(good[:at]); m != nil {
				t.Errorf("the first %d bytes of %s are accepted", at, name)
			}
		}
	}
}
