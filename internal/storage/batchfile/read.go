package batchfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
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

	recordBytes    int
	header, record []byte // with their checksums
}

// ReadHeader begins a batch.
func (r *Reader) ReadHeader(from io.Reader) (err error) {
	if r.header, err = appendRead(r.header[:0], from, fixedBytes); err != nil {
		return err
	}

	number := func(i int) int { return int(binary.LittleEndian.Uint32(r.header[4*i:])) }
	r.Records, r.recordBytes = number(0), number(1)
	r.Digest = Batch(r.header).Digest()
	if !withinLimits(r.Records, r.recordBytes, number(2)) {
		return ErrDamaged
	}

	if r.header, err = appendRead(r.header, from, number(2)+checksumBytes); err != nil {
		return err
	}
	return verify(r.header)
}

// Arrays returns the layout of the batch. The sizes of the arrays add up to a record.
func (r *Reader) Arrays() (all []Array, err error) {
	if json.Unmarshal(r.header[fixedBytes:len(r.header)-checksumBytes], &all) != nil {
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

// ReadRecord returns the next record, which is valid until the next call.
func (r *Reader) ReadRecord(from io.Reader) (_ []byte, err error) {
	if r.record, err = appendRead(r.record[:0], from, r.recordBytes+checksumBytes); err != nil {
		return nil, err
	}
	return r.record[:r.recordBytes], verify(r.record)
}

// appendRead appends n bytes. The memory grows only as they arrive.
func appendRead(b []byte, from io.Reader, n int) ([]byte, error) {
	for ; n > 0; n -= bufferBytes {
		start, size := len(b), min(n, bufferBytes)
		b = slices.Grow(b, size)[:start+size]

		_, err := io.ReadFull(from, b[start:])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return b, ErrDamaged
		}
		if err != nil {
			return b, err
		}
	}
	return b, nil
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

// CopyLanes verifies and writes a part of batch number index of a shard: its header and, for each of firsts, the
// records first, first+lanes and so on. Its memory does not grow with the records.
func CopyLanes(to io.Writer, shard io.ReaderAt, index int, firsts []uint32, lanes int) error {
	var r Reader
	var start, stride int64 // of the records
	for range index + 1 {
		start += int64(r.Records) * stride
		if err := r.ReadHeader(io.NewSectionReader(shard, start, MaxBytes)); err != nil {
			return err
		}
		start += int64(len(r.header))
		stride = int64(r.recordBytes + checksumBytes)
	}
	if _, err := to.Write(r.header); err != nil {
		return err
	}

	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	both, buffer := io.MultiWriter(sum, to), make([]byte, min(stride, bufferBytes))
	for _, first := range firsts {
		for record := int64(first); record < int64(r.Records); record += int64(lanes) {
			sum.Reset()
			n, err := io.CopyBuffer(both, io.NewSectionReader(shard, start+record*stride, stride), buffer)
			if err != nil {
				return err
			}
			if n < stride || sum.Sum32() != residue {
				return ErrDamaged
			}
		}
	}
	return nil
}
