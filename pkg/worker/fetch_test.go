package worker

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/iotest"
)

// A replica keeps its state unless the whole of the new one has arrived.
func TestSpoolProtectsTheReplica(t *testing.T) {
	job, d := &task{digest: "d"}, newWorker(t).disk
	source, to := &replica{learner: newToy(2, func(string) {})}, &replica{learner: newToy(2, func(string) {})}
	source.start()
	source.commit()
	data := encoded(t, job, source)
	transfer := func(from io.Reader) error {
		to.start()
		return d.spool(from, func(r io.Reader) error {
			state, err := to.decoder(job)(r)
			if err != nil {
				return err
			}
			return to.restore(job, state)
		})
	}
	lost := errors.New("lost")
	if err := transfer(io.MultiReader(bytes.NewReader(data[:len(data)-64]), iotest.ErrReader(lost))); !errors.Is(err, lost) || !to.held || to.at.Step != 0 {
		t.Errorf("a failed transfer: error %v, held %v at %v", err, to.held, to.at)
	}
	if err := transfer(bytes.NewReader(data)); err != nil || to.at != source.at {
		t.Errorf("a whole transfer: error %v, at %v", err, to.at)
	}
	if err := os.Mkdir(d.incoming(), 0o700); err != nil { // fails if the file was left; and now none can be made
		t.Fatal(err)
	}
	if err := transfer(bytes.NewReader(data)); err != nil || to.at != source.at {
		t.Errorf("without a disk: error %v, at %v", err, to.at)
	}
}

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
	d, source := newWorker(t).disk, &replica{learner: newToy(2, func(string) {})}
	source.start()
	data := encoded(t, &task{digest: "d"}, source)
	for _, room := range []int{0, 5, len(data) / 2, len(data) - 1, len(data)} {
		for _, from := range []io.Reader{bytes.NewReader(data), iotest.OneByteReader(bytes.NewReader(data))} {
			file, err := os.Create(d.incoming())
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
