package arrays

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// blockBytes is the size of the blocks in which an array in Fortran order is transposed.
const blockBytes = 32 << 20

// reader reads the records of an array in ascending order.
type reader struct {
	*array
	in     *bufio.Reader
	closer io.Closer // nil if there is nothing to close
	next   int64     // the number of the next record that the buffered reader will return
	raw    []byte
	values []float64
}

// newReader returns a reader whose first record is the one with the given index. The caller must close it.
func (x *array) newReader(e *core.Env, first int64) (r *reader, err error) {
	r = &reader{array: x, next: first, raw: make([]byte, x.stride()), values: make([]float64, x.count)}
	var from io.Reader
	switch transposed := x.Fortran && x.count > 1; {
	case x.entry == nil && transposed:
		from = newTransposer(x, x.data, first)
	case x.entry == nil:
		from = io.NewSectionReader(x.data, first*x.stride(), (x.records-first)*x.stride())
	case transposed:
		var data io.ReaderAt
		data, r.closer, err = x.unpack(e)
		from = newTransposer(x, data, first)
	default:
		var entry io.ReadCloser
		entry, err = x.openEntry()
		from, r.closer, r.next = entry, entry, 0
	}
	if err != nil {
		return nil, x.unreadable(err)
	}
	r.in = bufio.NewReaderSize(from, int(min(x.records*x.stride(), 1<<18)))
	return r, nil
}

// openEntry opens an array in a zip file, and skips its header so that the reader is at the first element.
func (x *array) openEntry() (io.ReadCloser, error) {
	r, err := x.entry.Open()
	if err != nil {
		return nil, err
	}
	if _, err := io.CopyN(io.Discard, r, x.Bytes); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// unpack decompresses an array in a zip file to memory or to a temporary file, so that it allows random access. The
// returned closer may be nil.
func (x *array) unpack(e *core.Env) (io.ReaderAt, io.Closer, error) {
	r, err := x.openEntry()
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()  // Ignore the error: the entry was only read.
	store := e.Store // Use a copy of the store, so that this buffer does not count towards the table's memory limit.
	store.Limit = blockBytes
	w := store.NewWriter(x.file.Name, 0, shard.Plane{Type: shard.U8, Count: 1})
	defer w.Discard()
	if _, err := io.Copy(w, r); err != nil {
		return nil, nil, err
	}
	c, err := w.Finish()
	if c.File == nil {
		return bytes.NewReader(c.Mem), nil, err
	}
	return c.File, c.File, err
}

// unreadable wraps the error of a failed read with the names of the file and the array.
func (x *array) unreadable(err error) error {
	if disk := (*os.PathError)(nil); errors.As(err, &disk) {
		return x.file.Unreadable(err)
	}
	e := x.file.Errorf("%v cannot be read: %v; copy the file again", x, err)
	e.Err = err
	return e
}

// read returns the values of the given record, which must come after all records read so far. The result is valid until
// the next call.
func (r *reader) read(record int64) ([]float64, error) {
	_, err := r.in.Discard(int((record - r.next) * r.stride()))
	if err == nil {
		_, err = io.ReadFull(r.in, r.raw)
	}
	r.next = record + 1
	if err != nil {
		return nil, r.unreadable(err)
	}
	if r.BigEndian {
		for element := range slices.Chunk(r.raw, r.Size) {
			slices.Reverse(element)
		}
	}
	r.decode(r.values, r.raw)
	return r.values, nil
}

// verify reads the rest of an array in a zip file, because the zip reader checks the checksum only at the end of an
// entry.
func (r *reader) verify() error {
	if r.entry == nil || r.Fortran && r.count > 1 {
		return nil
	}
	if _, err := io.Copy(io.Discard, r.in); err != nil {
		return r.unreadable(err)
	}
	return nil
}

func (r *reader) close() error {
	if r.closer == nil {
		return nil
	}
	return r.closer.Close()
}

func (x *array) isFloat() bool { return x.Kind == 'f' || x.Kind == bfloat }

// decode converts the little-endian elements in raw to float64.
func (x *array) decode(dst []float64, raw []byte) {
	if x.isFloat() {
		decodeFloats(dst, raw, x.Kind, x.Size)
	} else {
		decodeIntegers(dst, raw, x.Kind, x.Size)
	}
}

func decodeFloats(dst []float64, raw []byte, kind byte, size int) {
	le := binary.LittleEndian
	for i := range dst {
		switch {
		case size == 4:
			dst[i] = float64(math.Float32frombits(le.Uint32(raw[4*i:])))
		case size == 8:
			dst[i] = math.Float64frombits(le.Uint64(raw[8*i:]))
		case kind == bfloat:
			dst[i] = float64(math.Float32frombits(uint32(le.Uint16(raw[2*i:])) << 16))
		default:
			dst[i] = float64(safetensors.Half(le.Uint16(raw[2*i:])))
		}
	}
}

// decodeIntegers converts little-endian integers or booleans to float64. Integers beyond 2^53 are rounded, which is
// harmless because every encoder rejects them.
func decodeIntegers(dst []float64, raw []byte, kind byte, size int) {
	le, unused := binary.LittleEndian, 64-8*size
	for i := range dst {
		var bits uint64
		switch size {
		case 1:
			bits = uint64(raw[i])
		case 2:
			bits = uint64(le.Uint16(raw[2*i:]))
		case 4:
			bits = uint64(le.Uint32(raw[4*i:]))
		default:
			bits = le.Uint64(raw[8*i:])
		}
		switch kind {
		case 'i':
			dst[i] = float64(int64(bits) << unused >> unused)
		case 'u':
			dst[i] = float64(bits)
		default:
			dst[i] = float64(min(bits, 1))
		}
	}
}

// transposer reads an array in Fortran order as if it were in C order.
type transposer struct {
	*array
	data   io.ReaderAt
	next   int64  // the first record of the next block
	column []byte // column buffers the values that one element of the array has in all records of the current block.
	block  []byte
	unread []byte
}

func newTransposer(x *array, data io.ReaderAt, first int64) *transposer {
	records := min(max(blockBytes/x.stride(), 1), x.records)
	return &transposer{array: x, data: data, next: first, column: make([]byte, records*int64(x.Size)), block: make([]byte, records*x.stride())}
}

func (t *transposer) Read(p []byte) (n int, err error) {
	if len(t.unread) == 0 {
		err = t.fill()
	}
	n = copy(p, t.unread)
	t.unread = t.unread[n:]
	return n, err
}

// fill transposes the next block.
func (t *transposer) fill() error {
	records, stride := int(min(int64(len(t.column)/t.Size), t.records-t.next)), int(t.stride())
	if records == 0 {
		return io.EOF
	}
	column := t.column[:records*t.Size]
	for element := range t.count { // In Fortran order, the file stores each element for all records contiguously.
		if n, err := t.data.ReadAt(column, (int64(element)*t.records+t.next)*int64(t.Size)); n < len(column) {
			return err
		}
		at, rest := 0, element
		for _, n := range t.shape {
			at, rest = at*n+rest%n, rest/n
		}
		for r := range records {
			copy(t.block[r*stride+at*t.Size:], column[r*t.Size:][:t.Size])
		}
	}
	t.next, t.unread = t.next+int64(records), t.block[:records*stride]
	return nil
}
