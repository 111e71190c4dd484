package safetensors

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestReadRows(t *testing.T) {
	var file bytes.Buffer
	if err := Write(&file, []Tensor{{Name: "a", Shape: []int{2}, F32: []float32{7, 8}}, {Name: "b", Shape: []int{3, 2}, F32: []float32{1, 2, 3, 4, 5, 6}},
		{Name: "c", Shape: []int{1, 1}, BF16: []uint16{0x3f80}}, {Name: "d", Shape: []int{1, 1}, I32: []int32{1}}}, nil); err != nil {
		t.Fatal(err)
	}
	rows := func(r io.Reader, name string, limit int) (text string, err error) {
		err = ReadRows(r, name, func(row []float32) bool {
			text, limit = text+fmt.Sprint(row), limit-1
			return limit > 0
		})
		return text, err
	}
	for _, c := range []struct {
		name  string
		limit int
		want  string
		err   error
	}{{"b", 9, "[1 2][3 4][5 6]", nil}, {"b", 1, "[1 2]", nil}, {"c", 9, "[1]", nil}, {"a", 9, "", ErrNoMatrix}, {"d", 9, "", ErrNoMatrix}, {"e", 9, "", ErrNoMatrix}} {
		for _, r := range []io.Reader{bytes.NewReader(file.Bytes()), bytes.NewBuffer(file.Bytes())} { // only the first can seek
			if got, err := rows(r, c.name, c.limit); got != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s from a %T: %s, %v; want %s, %v", c.name, r, got, err, c.want, c.err)
			}
		}
	}
	for n := range file.Len() {
		if got, err := rows(bytes.NewReader(file.Bytes()[:n]), "b", 9); got != "[1 2][3 4][5 6]" && !errors.Is(err, ErrFormat) {
			t.Errorf("%d bytes: %s, %v", n, got, err)
		}
	}
}

func FuzzReadRows(f *testing.F) {
	var file bytes.Buffer
	if err := Write(&file, []Tensor{{Name: "a", Shape: []int{2, 2}, F32: []float32{1, 2, 3, 4}}}, nil); err != nil {
		f.Fatal(err)
	}
	f.Add(file.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		elements := 0
		_ = ReadRows(bytes.NewReader(data), "a", func(row []float32) bool { elements += len(row); return true })
		if elements > len(data) {
			t.Errorf("%d elements from %d bytes", elements, len(data))
		}
	})
}
