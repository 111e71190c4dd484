package parquetfile

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
)

func TestWrittenRowsReadBack(t *testing.T) {
	rows := [][]string{{"1", "1", "1", "1", "1", ""}, {"-2", "2.5", "007", "0.25", "", ""}, {"", "3", "x", "1e-09", "9007199254740993", ""}}
	var b bytes.Buffer
	w, err := NewWriter(&b, []Column{{Name: "z"}, {Name: "b"}, {Name: "z"}, {"a", Float}, {Name: "id"}, {"error", Text}})
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		err = errors.Join(err, w.Write(row))
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	r, err := Open(bytes.NewReader(b.Bytes()), int64(b.Len()))
	if err != nil {
		t.Fatal(err)
	}
	var columns []string
	for i, name := range r.Names() {
		columns = append(columns, name+" "+r.columns[i].Type().Kind().String())
	}
	if want := []string{"z INT64", "b DOUBLE", "z_2 BYTE_ARRAY", "a DOUBLE", "id INT64", "error BYTE_ARRAY"}; !slices.Equal(columns, want) {
		t.Errorf("the columns are %q, want %q", columns, want)
	}
	for _, want := range rows {
		if got, err := r.Next(); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if _, err := r.Next(); err != io.EOF {
		t.Errorf("after the last row: %v", err)
	}
}
