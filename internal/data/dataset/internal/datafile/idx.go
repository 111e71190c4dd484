package datafile

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
)

// IDXHeader is the parsed header of an IDX file, the format of MNIST.
type IDXHeader struct {
	Records int64 // the number of records
	Dims    []int // the shape of one record
	Bytes   int64 // the size of the header
}

// RecordBytes returns the size of one record in bytes.
func (h IDXHeader) RecordBytes() int64 {
	n := int64(1)
	for _, d := range h.Dims {
		n *= int64(d)
	}
	return n
}

// A header with values beyond these limits is treated as damaged.
const (
	maxRecords     = math.MaxInt32
	maxRecordBytes = 1 << 27
)

// ReadIDXHeader reads and validates the header of an IDX file. The number of dimensions must lie between the two
// integer arguments. The string argument describes the file's content in error messages, such as "images".
func (s *File) ReadIDXHeader(r io.Reader, what string, least, most int) (IDXHeader, error) {
	var h IDXHeader
	var b [4]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return h, s.headerError(err)
	}
	if b[0] != 0 || b[1] != 0 {
		return h, s.Errorf("this is not an IDX file: its first bytes are % x instead of 00 00 08; use a file in the format of MNIST", b[:])
	}
	if b[2] != 8 {
		return h, s.Errorf("the file holds numbers of IDX type 0x%02x; only bytes (0x08) can be read", b[2])
	}
	if n := int(b[3]); n < least || n > most {
		return h, s.Errorf("the file has %s, but %s must have %d to %d; check whether the images and labels files are swapped", wording.Plural(n, "dimension"), what, least, most)
	}
	size := int64(1)
	for i := range int(b[3]) {
		var d [4]byte
		if _, err := io.ReadFull(r, d[:]); err != nil {
			return h, s.headerError(err)
		}
		v := int64(binary.BigEndian.Uint32(d[:]))
		if i == 0 {
			h.Records = v
			continue
		}
		size *= v
		if v == 0 || size > maxRecordBytes {
			return h, s.Errorf("its header gives dimension %d as %d: the file is damaged; copy it again", i, v)
		}
		h.Dims = append(h.Dims, int(v))
	}
	if h.Records == 0 || h.Records > maxRecords {
		return h, s.Errorf("its header gives %d records: the file is empty or damaged", h.Records)
	}
	h.Bytes = 4 + 4*int64(b[3])
	return h, nil
}

func (s *File) headerError(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return s.Errorf("the file is truncated inside its header; copy it again")
	}
	return s.Unreadable(err)
}

// CheckIDXSize returns an error if the size of the file does not match its header.
func (s *File) CheckIDXSize(h IDXHeader) error {
	want := h.Bytes + h.Records*h.RecordBytes()
	switch {
	case s.Size < want:
		return s.RecordErrorf((s.Size-h.Bytes)/h.RecordBytes(), "the file is truncated: its header declares %d records (%d bytes), but it has %d bytes; copy it again",
			h.Records, want, s.Size)
	case s.Size > want:
		return s.Errorf("the file has %s after its last record, although its header declares only %d records (%d bytes); copy it again", wording.Plural(int(s.Size-want), "byte"), h.Records, want)
	}
	return nil
}

// CopyIDX copies the records in the range [lo, hi) to out. It also reads all other records, to check that the file is
// complete.
func (s *File) CopyIDX(r io.Reader, h IDXHeader, lo, hi int64, out io.Writer) error {
	size := h.RecordBytes()
	done := int64(0)
	for _, run := range []struct {
		w io.Writer
		n int64
	}{{io.Discard, lo * size}, {out, (hi - lo) * size}, {io.Discard, (h.Records - hi) * size}} {
		n, err := io.CopyN(run.w, r, run.n)
		done += n
		if err == io.EOF {
			return s.RecordErrorf(done/size, "the file is truncated: its header declares %d records; copy it again", h.Records)
		}
		if err != nil {
			return s.copyError(err)
		}
	}
	switch n, err := io.CopyN(io.Discard, r, 1); {
	case n > 0:
		return s.Errorf("the file has extra bytes after its last record, although its header declares only %d records; copy it again", h.Records)
	case err != io.EOF:
		return s.copyError(err)
	}
	return nil
}

// copyError wraps an error from CopyIDX. A file system error, such as a failed write, already includes its path and is
// returned unchanged. Any other error is reported as a failure to read s.
func (s *File) copyError(err error) error {
	var disk *os.PathError
	if errors.As(err, &disk) {
		return err
	}
	return s.Unreadable(err)
}
