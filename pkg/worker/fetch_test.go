package worker

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"
)

// A replica keeps its state unless the whole of the new one has arrived.
func TestSpoolProtectsTheReplica(t *testing.T) {
	job, w := &task{digest: "d"}, newWorker(t)
	source, to := &replica{learner: newToy(2, func(string) {})}, &replica{learner: newToy(2, func(string) {})}
	source.start()
	source.commit()
	data := encoded(t, job, source)
	transfer := func(from io.Reader) error {
		to.start()
		return w.disk.Spool("j", from, func(r io.Reader) error {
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
	if err := os.Mkdir(filepath.Join(w.config.DataDir, "incoming"), 0o700); err != nil { // fails if the file was left; and now none can be made
		t.Fatal(err)
	}
	if err := transfer(bytes.NewReader(data)); err != nil || to.at != source.at {
		t.Errorf("without a disk: error %v, at %v", err, to.at)
	}
}
