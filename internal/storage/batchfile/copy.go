package batchfile

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
)

// copyBytes is the size of the pieces in which records are copied. A leader has one for each read of each worker.
const copyBytes = 64 << 10

// Lanes selects the records first, first+Count and so on of a batch, for each of Firsts.
type Lanes struct {
	Firsts []uint32
	Count  int
	// Unpacked asks for the batch without tables, as release 0.8 reads it.
	Unpacked bool
}

// CopyLanes verifies and writes a part of batch number index of a shard: its header, and the records of some lanes.
// Its memory does not grow with the records.
func CopyLanes(to io.Writer, shard io.ReaderAt, index int, lanes Lanes) error {
	var r Reader
	var start, stride int64 // of the records
	for range index + 1 {
		start += int64(r.Records) * stride
		if err := r.ReadHeader(io.NewSectionReader(shard, start, MaxBytes)); err != nil {
			return err
		}
		start += int64(len(r.header))
		stride = int64(r.storedBytes + checksumBytes)
	}

	header := r.header
	c := copier{to: to, spans: []span{{bytes: r.storedBytes}}, stored: make([]byte, min(stride, copyBytes))}
	if lanes.Unpacked && len(r.spans) > 0 {
		header = appendHeader(nil, r.Records, r.recordBytes, r.Digest, r.layout(), nil)
		c.spans = r.spans
	}
	if _, err := to.Write(header); err != nil {
		return err
	}

	for _, first := range lanes.Firsts {
		for record := int64(first); record < int64(r.Records); record += int64(lanes.Count) {
			if err := c.copyRecord(io.NewSectionReader(shard, start+record*stride, stride)); err != nil {
				return err
			}
		}
	}
	return nil
}

// copier copies records, and unpacks their spans.
type copier struct {
	to            io.Writer
	spans         []span
	stored, plain []byte // buffers
}

func (c *copier) copyRecord(from *io.SectionReader) error {
	var read, written uint32 // checksums
	var left []byte          // of c.stored
	unread := from.Size()
	next := func(n int) (piece []byte, err error) {
		if len(left) == 0 {
			left = c.stored[:min(unread, int64(len(c.stored)))]
			unread -= int64(len(left))
			err = readFull(from, left)
			read = update(read, left)
		}
		piece = left[:min(n, len(left))]
		left = left[len(piece):]
		return piece, err
	}

	for i := range c.spans {
		for s, n := &c.spans[i], c.spans[i].bytes; n > 0; {
			piece, err := next(n)
			if err != nil {
				return err
			}
			n -= len(piece)

			if s.entries > 0 {
				c.plain = s.unpack(c.plain[:0], piece)
				piece = c.plain
			}
			written = update(written, piece)
			if _, err := c.to.Write(piece); err != nil {
				return err
			}
		}
	}

	for left = nil; unread > 0; left = nil { // the stored checksum
		if _, err := next(0); err != nil {
			return err
		}
	}
	if read != residue {
		return ErrDamaged
	}
	_, err := c.to.Write(binary.LittleEndian.AppendUint32(c.stored[:0], written))
	return err
}

func update(crc uint32, data []byte) uint32 {
	return crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), data)
}

// Unpacked returns the batch without tables, as release 0.8 reads it.
func (b Batch) Unpacked() (Batch, error) {
	if binary.LittleEndian.Uint32(b[8:])&packedFlag == 0 {
		return b, nil
	}

	var plain bytes.Buffer
	layoutBytes, recordBytes := int(binary.LittleEndian.Uint32(b[8:])&^packedFlag), int(binary.LittleEndian.Uint32(b[4:]))
	plain.Grow(fixedBytes + layoutBytes + checksumBytes + b.Records()*(recordBytes+checksumBytes))
	err := CopyLanes(&plain, bytes.NewReader(b), 0, Lanes{Firsts: []uint32{0}, Count: 1, Unpacked: true})
	return plain.Bytes(), err
}
