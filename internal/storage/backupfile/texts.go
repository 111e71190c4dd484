package backupfile

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
)

// maxText limits the decompressed size of one job file or manifest, so that a damaged backup cannot exhaust memory. It
// equals the maximum size of a gRPC message.
const maxText = 64 << 20

// Texts holds the large job files and manifests to which a snapshot refers (see cluster.Texts). Each is compressed as a
// separate gzip member, so only one has to be decompressed in memory at a time.
type Texts struct {
	packed []byte
	writer *gzip.Writer // writer is reused, because a gzip.Writer is expensive to allocate.
}

// Add compresses and appends one job file or manifest.
func (t *Texts) Add(text []byte) {
	if t.writer == nil {
		t.writer, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // This fails only for an invalid compression level.
	}
	b := bytes.NewBuffer(t.packed)
	t.writer.Reset(b)
	_, _ = t.writer.Write(text) // Writing to a bytes.Buffer cannot fail.
	_ = t.writer.Close()
	t.packed = b.Bytes()
}

// Each decompresses the texts one by one and calls use for each, stopping at the first error. The slice is valid only
// during the call.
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
			return fmt.Errorf("a job file in the backup is larger than the limit of %d bytes", maxText)
		}
		if err := use(text.Bytes()); err != nil {
			return err
		}
	}
	return nil
}
