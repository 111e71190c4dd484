package npy

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func file(header string, data []byte) []byte {
	return slices.Concat([]byte(Magic+"\x01\x00"), binary.LittleEndian.AppendUint16(nil, uint16(len(header))), []byte(header), data)
}

func TestDurationsAreSeconds(t *testing.T) {
	for unit, want := range map[string]string{"h": "5400000", "s": "1500", "ms": "1.5", "ns": "1.5e-06"} {
		b := file("{'descr': '<m8["+unit+"]', 'fortran_order': False, 'shape': (1,), }", binary.LittleEndian.AppendUint64(nil, 1500))
		r, err := Open(bytes.NewReader(b), int64(len(b)))
		if err != nil {
			t.Fatal(err)
		}
		if fields, err := r.Next(); err != nil || fields[0] != want {
			t.Errorf("1500 %s are %q, %v; want %s", unit, fields, err, want)
		}
	}
}

// Random matrices of integers read back in either order and endianness, also across blocks.
func TestRandomMatrices(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 100 {
		rows, columns, size := random.IntN(9), 1+random.IntN(5), 1<<random.IntN(4)
		fortran, big := random.IntN(2), random.IntN(2)
		if n < 2 {
			rows, columns, size, fortran = 2+blockSize/800, 100, 8, n
		}
		value := func(i, j int) int { return (i*31+j*7+n)%256 - 128 }
		data := make([]byte, rows*columns*size)
		for at := range rows * columns {
			v := value(at/columns, at%columns)
			if fortran == 1 {
				v = value(at%rows, at/rows)
			}
			b := data[at*size:][:size]
			if copy(b, binary.LittleEndian.AppendUint64(nil, uint64(v))); big == 1 {
				slices.Reverse(b)
			}
		}
		header := fmt.Sprintf("{'descr': '%ci%d', 'fortran_order': %s, 'shape': (%d, %d), }", "<>"[big], size, []string{"False", "True"}[fortran], rows, columns)
		b := file(header, data)
		r, err := Open(bytes.NewReader(b), int64(len(b)))
		if err != nil {
			t.Fatal(header, err)
		}
		for i := range rows {
			fields, err := r.Next()
			for j := range columns {
				if err != nil || fields[j] != strconv.Itoa(value(i, j)) {
					t.Fatalf("%s: row %d is %q, %v", header, i, fields, err)
				}
			}
		}
		if _, err := r.Next(); err != io.EOF {
			t.Fatalf("%s: after the last row: %v", header, err)
		}
	}
}

func FuzzHeader(f *testing.F) {
	f.Add("{'descr': '<U2', 'fortran_order': False, 'shape': (3,), }")
	f.Add("{'descr': [(('t', 'a'), '>M8[D]'), ('', '|V1'), ('b', [('c', '<f2', (2,))])], 'fortran_order': True, 'shape': (2L,)}")
	f.Fuzz(func(t *testing.T, header string) {
		b := file(header, bytes.Repeat([]byte{1, 200, 0}, 20))
		r, err := Open(bytes.NewReader(b), int64(len(b)))
		for err == nil {
			var fields []string
			if fields, err = r.Next(); err == nil && len(fields) != r.Columns() {
				t.Fatalf("%d fields of %d columns", len(fields), r.Columns())
			}
		}
	})
}
