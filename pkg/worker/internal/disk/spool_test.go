package disk

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
)

// smallFile is a file on a disk with room for some bytes.
type smallFile struct {
	*os.File
	room int
}

func (f *smallFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p[:min(len(p), f.room)])
	if f.room -= n; n < len(p) {
		err = syscall.ENOSPC
	}
	return n, err
}

// A state that cannot be fetched again arrives whole, wherever the disk runs full.
func TestSpoolOutlastsAFullDisk(t *testing.T) {
	var state bytes.Buffer
	if _, _, err := checkpoint.Encode(&state, &checkpoint.State{Tensors: []checkpoint.Tensor{{Name: "w", Shape: []int{200}, F32: make([]float32, 200)}}}); err != nil {
		t.Fatal(err)
	}
	d, data := open(t, Config{DataDir: t.TempDir()}), state.Bytes()
	for _, room := range []int{0, 5, len(data) / 2, len(data) - 1, len(data)} {
		for _, from := range []io.Reader{bytes.NewReader(data), iotest.OneByteReader(bytes.NewReader(data))} {
			file, err := os.Create(d.path("incoming"))
			if err != nil {
				t.Fatal(err)
			}
			var got []byte
			err = d.spoolTo(&smallFile{file, room}, from, func(r io.Reader) (err error) {
				got, err = io.ReadAll(r)
				return err
			})
			if err = errors.Join(err, file.Close()); err != nil || !bytes.Equal(got, data) {
				t.Errorf("room for %d of %d bytes: got %d, error %v", room, len(data), len(got), err)
			}
		}
	}
}
