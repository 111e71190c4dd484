package backupfile

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
)

// maxText bounds one text, so that a damaged file cannot fill the memory. It is the size of a gRPC message.
const maxText = 64 << 20

// Texts holds the files that the snapshot names in cluster.Texts. Each is a gzip member, so that only one at a time
// takes its full size in memory.
type Texts struct {
	packed []byte
	writer *gzip.Writer // reused, because it is large
}

// Add appends a text.
func (t *Texts) Add(text []byte) {
	if t.writer == nil {
		t.writer, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	}
	b := bytes.NewBuffer(t.packed)
	t.writer.Reset(b)
	_, _ = t.writer.Write(text) // a buffer takes everything
	_ = t.writer.Close()
	t.packed = b.Bytes()
}

// Each calls use with each text, which is valid during the call, until that returns an error.
func (t *Texts) Each(use func(text []byte) error) error {
	var r gzip.Reader
	var text bytes.Buffer
	for rest := bytes.NewReader(t.packed); rest.Len() > 0; text.Reset() {
		if err := r.Reset(rest); err != nil {
			return err
		}
		r.Multistream(false)
		if _, err := text.ReadFrom(io.LimitReader(&r, maxText+1)); err != nil {
			return err
		}
		if text.Len() > maxText {
			return fmt.Errorf("a job file is larger than %d bytes", maxText)
		}
		if err := use(text.Bytes()); err != nil {
			return err
		}
	}
	return nil
}
