package disk

import (
	"bufio"
	"bytes"
	"io"
	"os"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
)

// Spool writes a checkpoint to a file, verifies it, and then calls use with that file. If the disk fails, use
// gets the checkpoint unverified. It is read only once, because a rank that passes it on cannot send it again.
func (d *Disk) Spool(job string, from io.Reader, use func(io.Reader) error) error {
	d.budget.MakeRoom(d.entryOf(job).Bytes)
	file, err := os.Create(d.path("incoming"))
	if err != nil {
		return use(from)
	}
	defer os.Remove(file.Name())
	defer file.Close() // nothing in it has to last
	return d.spoolTo(file, from, use)
}

func (d *Disk) spoolTo(file io.ReadWriteSeeker, from io.Reader, use func(io.Reader) error) error {
	out := &spoolWriter{file: file}
	_, err := checkpoint.Verify(bufio.NewReaderSize(io.TeeReader(from, out), 1<<20))
	content := io.Reader(file)
	if out.err != nil {
		d.conf.Log.Warn("could not write an incoming state to the disk; fetching it straight into memory", zap.Error(out.err))
		content = io.MultiReader(file, &out.unwritten, from)
	} else if err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return use(bufio.NewReader(content))
}

// spoolWriter keeps the bytes that its file does not take.
type spoolWriter struct {
	file      io.Writer
	err       error // of the first write that failed
	unwritten bytes.Buffer
}

func (w *spoolWriter) Write(p []byte) (n int, _ error) {
	if w.err == nil {
		n, w.err = w.file.Write(p)
	}
	w.unwritten.Write(p[n:])
	return n, w.err
}
