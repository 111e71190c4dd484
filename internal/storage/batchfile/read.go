package batchfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"slices"
)

// bufferBytes is the maximum number of bytes that are read at a time.
const bufferBytes = 256 << 10

// Reader decodes a batch: first its header, and then its records. It reuses its buffers between calls. The zero value
// is ready to use.
type Reader struct {
	// Records and Digest are the record count and the digest from the most recently read header.
	Records int
	Digest  Digest

	layoutBytes int
	// recordBytes is the size of a record after unpacking, and storedBytes is its size as stored in the batch.
	recordBytes, storedBytes int
	spans                    []span // spans holds the batch's lookup tables. It is empty unless the batch is packed.
	header, record           []byte // header and record hold the raw bytes that were last read, including their checksums.
	unpacked                 []byte
}

// ReadHeader reads and verifies the header of the next batch.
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
	// Read the JSON layout of the arrays and the four bytes after it. They hold the header's checksum or, in a
	// compressed batch, the size of the section with the lookup tables.
	if r.header, err = appendRead(r.header, from, r.layoutBytes+4); err != nil {
		return err
	}
	if number(2)&packedFlag != 0 {
		return r.readSpans(from)
	}
	return verify(r.header)
}

// readSpans reads the remainder of a packed batch's header, which holds the lookup tables.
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

// Arrays returns the names, types and shapes of the batch's arrays. It checks that their sizes add up to the size of a
// record.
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

// ReadRecord reads, verifies and unpacks the next record. The result is valid until the next call.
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

// appendRead reads n bytes and appends them to b. It grows the slice only as data arrive, so a bogus length cannot
// cause a huge allocation.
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

// verify checks a block of bytes that ends with its own CRC-32C.
func verify(b []byte) error {
	if checksum(b) != residue {
		return ErrDamaged
	}
	return nil
}

// residue is the constant that results from computing the CRC-32C of any data followed by their own CRC-32C.
const residue = 0x48674bc7
