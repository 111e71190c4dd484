package checkpoint

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// live returns a state that is hashed in several steps while it is written.
func live() *State {
	w := make([]float32, 3*sealStep/4+5)
	for i := range w {
		w[i] = float32(i)
	}
	return &State{Cursor: Cursor{1, 2}, Job: "j", Tensors: []Tensor{{Name: "w", Shape: []int{len(w)}, F32: w}}}
}

// Training goes on before the file is sealed, and does not change it.
func TestStateIsFreeBeforeItIsSealed(t *testing.T) {
	s := live()
	var want bytes.Buffer
	digest, size, err := Encode(&want, s)
	if err != nil {
		t.Fatal(err)
	}
	events := ""
	s.Sealed = func() { events += " sealed" }
	e, err := SaveLive(t.TempDir(), "j", s, func() {
		events += "written"
		clear(s.Tensors[0].F32)
	})
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(e.Path)
	if err != nil || !bytes.Equal(got, want.Bytes()) || e.SHA256 != digest || e.Bytes != size || events != "written sealed" {
		t.Errorf("entry %+v, want %s and %d bytes; events %q; error %v", e, digest, size, events, err)
	}
}

// faultyDisk changes one bit of the last five elements of live.
type faultyDisk struct{ w io.Writer }

func (d faultyDisk) Write(p []byte) (int, error) {
	if len(p) == 20 {
		p = bytes.Clone(p)
		p[0] ^= 1
	}
	return d.w.Write(p)
}

func TestDamageBeforeTheSealIsNotSealed(t *testing.T) {
	dir := t.TempDir()
	_, err := save(dir, "j", live(), func(w io.Writer) io.Writer { return faultyDisk{w} }, func() {})
	if left := names(t, filepath.Join(dir, "j")); !errors.Is(err, errReadBack) || len(left) > 0 {
		t.Errorf("error %v, files %v", err, left)
	}
}
