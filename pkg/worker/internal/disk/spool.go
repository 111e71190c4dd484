package disk

import (
	"bufio"
	"bytes"
	"io"
	"os"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
)

// Spool buffers an incoming checkpoint in a temporary file, verifies it, and then passes the file's contents to the
// callback. If the disk fails, the callback receives the checkpoint without prior verification. Even then Spool reads
// the input only once, because a worker that is forwarding the checkpoint cannot send it again.
func (d *Disk) Spool(job string, from io.Reader, use func(io.Reader) error) error {
	d.budget.MakeRoom(d.entryOf(job).Bytes)
	file, err := os.Create(d.path("incoming"))
	if err != nil {
		return use(from)
	}
	defer os.Remove(file.Name())
	defer file.Close() // Ignore the error: the file is temporary.
	return d.spoolTo(file, from, use)
}

func (d *Disk) spoolTo(file io.ReadWriteSeeker, from io.Reader, use func(io.Reader) error) error {
	out := &spoolWriter{file: file}
	_, err := checkpoint.Verify(bufio.NewReaderSize(io.TeeReader(from, out), 1<<20))
	content := io.Reader(file)
	if out.err != nil {
		d.conf.Log.Warn("could not buffer the training state from another worker on disk, so it is fetched straight into memory", zap.Error(out.err))
		content = io.MultiReader(file, &out.unwritten, from)
	} else if err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return use(bufio.NewReader(content))
}

// spoolWriter writes to a file. Once a write has failed, it keeps all bytes that did not reach the file in memory.
type spoolWriter struct {
	file      io.Writer
	err       error // the first write error
	unwritten bytes.Buffer
}

func (w *spoolWriter) Write(p []byte) (n int, _ error) {
	if w.err == nil {
		n, w.err = w.file.Write(p)
	}
	w.unwritten.Write(p[n:])
	return n, w.err
}
