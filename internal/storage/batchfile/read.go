package batchfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"slices"
)

// bufferBytes is the size of the pieces in which records are read.
const bufferBytes = 256 << 10

// Reader reads the header of a batch, and then records. It reuses its memory; the zero value is ready.
type Reader struct {
	// Records and Digest describe the batch of the last header.
	Records int
	Digest  Digest

	layoutBytes              int
	recordBytes, storedBytes int    // of a record when it is unpacked, and in the batch
	spans                    []span // empty unless the batch is packed
	header, record           []byte // with their checksums
	unpacked                 []byte
}

// ReadHeader begins a batch.
func (r *Reader) ReadHeader(from io.Reader) (err error) {
	if r.header, err = appendRead(r.header[:0], from, fixedBytes); err != nil {
		return err
	}

	number := func(i int) uint32 { return binary.LittleEndian.Uint32(r.header[4*i:]) }
	r.Records, r.recordBytes, r.layoutBytes = int(number(0)), int(number(1)), int(number(2)&^packedFlag)
	r.Digest = Batch(r.header).Digest()
	if !withinLimits(r.Records, r.recordBytes, r.layoutBytes) {
		return ErrDamaged
	}

	r.storedBytes, r.spans = r.recordBytes, r.spans[:0]
	if r.header, err = appendRead(r.header, from, r.layoutBytes+4); err != nil { // with the checksum, or the size of the spans
		return err
	}
	if number(2)&packedFlag != 0 {
		return r.readSpans(from)
	}
	return verify(r.header)
}

// readSpans reads the rest of a packed header.
func (r *Reader) readSpans(from io.Reader) (err error) {
	start := len(r.header)
	size := binary.LittleEndian.Uint32(r.header[start-4:])
	if size > maxSpansBytes {
		return ErrDamaged
	}
	if r.header, err = appendRead(r.header, from, int(size)+checksumBytes); err != nil {
		return err
	}
	if err := verify(r.header); err != nil {
		return err
	}

	r.spans, err = appendSpans(r.spans, r.header[start:][:size], r.recordBytes)
	r.storedBytes = 0
	for i := range r.spans {
		r.storedBytes += r.spans[i].bytes
	}
	return err
}

func (r *Reader) layout() []byte { return r.header[fixedBytes:][:r.layoutBytes] }

// Arrays returns the layout of the batch. The sizes of the arrays add up to a record.
func (r *Reader) Arrays() (all []Array, err error) {
	if json.Unmarshal(r.layout(), &all) != nil {
		return nil, ErrDamaged
	}

	left := r.recordBytes
	for _, a := range all {
		if a.Bytes < 0 || a.Bytes > left {
			return nil, ErrDamaged
		}
		left -= a.Bytes
	}
	if left != 0 {
		return nil, ErrDamaged
	}
	return all, nil
}

// ReadRecord returns the next record, unpacked. It is valid until the next call.
func (r *Reader) ReadRecord(from io.Reader) (_ []byte, err error) {
	if r.record, err = appendRead(r.record[:0], from, r.storedBytes+checksumBytes); err != nil {
		return nil, err
	}
	if err := verify(r.record); err != nil || len(r.spans) == 0 {
		return r.record[:r.storedBytes], err
	}

	stored := r.record
	r.unpacked = r.unpacked[:0]
	for i := range r.spans {
		s := &r.spans[i]
		r.unpacked, stored = s.unpack(r.unpacked, stored[:s.bytes]), stored[s.bytes:]
	}
	return r.unpacked, nil
}

// appendRead appends n bytes. The memory grows only as they arrive.
func appendRead(b []byte, from io.Reader, n int) ([]byte, error) {
	for ; n > 0; n -= bufferBytes {
		start, size := len(b), min(n, bufferBytes)
		b = slices.Grow(b, size)[:start+size]
		if err := readFull(from, b[start:]); err != nil {
			return b, err
		}
	}
	return b, nil
}

func readFull(from io.Reader, b []byte) error {
	_, err := io.ReadFull(from, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrDamaged
	}
	return err
}

// verify checks bytes that end with their checksum.
func verify(b []byte) error {
	if checksum(b) != residue {
		return ErrDamaged
	}
	return nil
}

// residue is the CRC-32C of any bytes that end with their own.
const residue = 0x48674bc7
