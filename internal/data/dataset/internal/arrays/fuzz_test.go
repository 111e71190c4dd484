package arrays

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/format/npy"
)

// The fuzz targets work in memory, on small files, and add lengths and checksums themselves, which few mutations would keep.

// contents returns the bits of the values of an array from record first on, or nil if it cannot be read.
func contents(x *array, first int64) (all []uint64) {
	if x == nil || x.err != nil {
		return nil
	}
	r, err := x.newReader(core.NewEnv("", nil), first)
	if err != nil {
		return nil
	}
	defer r.close() // it is only read
	for record := first; record < x.records; record++ {
		values, err := r.read(record)
		if err != nil {
			return nil
		}
		for _, v := range values {
			all = append(all, math.Float64bits(v))
		}
	}
	if r.verify() != nil {
		return nil
	}
	return all
}

func zipped(file []byte) []byte {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	w, _ := z.CreateHeader(&zip.FileHeader{Name: "x.npy"}) // to memory
	_, _ = w.Write(file)
	_ = z.Close()
	return b.Bytes()
}

func unzipped(file []byte) *array {
	a := &archive{arrays: map[string]*array{}}
	if a.addZip(&datafile.File{}, bytes.NewReader(file), int64(len(file))) != nil {
		return nil
	}
	return a.arrays["x"]
}

// An array whose header is accepted can be read from any record on, and has the same values in an .npz file.
func FuzzNpy(f *testing.F) {
	data := []byte("0123456789abcdefghijklmn")
	f.Add("<f4", "3, 2", false, data)
	f.Add(">i2", "2, 3, 2", true, data)
	f.Add("|b1", "24,", true, data)
	f.Fuzz(func(t *testing.T, dtype, shape string, fortran bool, data []byte) {
		header := fmt.Sprintf("{'descr': '%s', 'fortran_order': %s, 'shape': (%s)}", dtype, map[bool]string{false: "False", true: "True"}[fortran], shape)
		file := slices.Concat(binary.LittleEndian.AppendUint32([]byte(npy.Magic+"\x02\x00"), uint32(len(header))), []byte(header), data)
		x := npyArray(&datafile.File{}, "x", bytes.NewReader(file), int64(len(file)))
		if x.err != nil {
			return
		}
		want, first := contents(x, 0), x.records/2
		if len(want) != len(data)/x.Size {
			t.Fatalf("read %d values from %d bytes", len(want), len(data))
		}
		for _, x := range []*array{x, unzipped(zipped(file))} {
			if got := contents(x, first); !slices.Equal(got, want[int(first)*x.count:]) {
				t.Errorf("from record %d on the values are %x, but all are %x", first, got, want)
			}
		}
	})
}

func FuzzNpz(f *testing.F) {
	f.Add(zipped(append(npy.AppendHeader(nil, "|u1", []int{2, 2}), 1, 2, 3, 4)))
	f.Fuzz(func(_ *testing.T, file []byte) { contents(unzipped(file), 0) })
}

func FuzzSafetensors(f *testing.F) {
	f.Add(`{"x":{"dtype":"BF16","shape":[2,2],"data_offsets":[0,8]}}`, []byte("01234567"))
	f.Fuzz(func(t *testing.T, header string, data []byte) {
		file := slices.Concat(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), []byte(header), data)
		a := &archive{arrays: map[string]*array{}}
		if a.addSafetensors(&datafile.File{}, bytes.NewReader(file), int64(len(file))) != nil {
			return
		}
		for _, x := range a.arrays {
			if x.err == nil && contents(x, 0) == nil {
				t.Errorf("%v is accepted, but cannot be read", x)
			}
		}
	})
}
