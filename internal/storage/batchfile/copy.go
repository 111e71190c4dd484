package batchfile

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
)

// copyBytes is the size of the buffer through which records are copied. The leader needs one such buffer for each
// concurrent read by a worker.
const copyBytes = 64 << 10

// Lanes selects some of a batch's lanes, which are interleaved slices of its records. Count is the total number of
// lanes, and Firsts lists the selected ones. Lane i consists of the records i, i+Count, i+2*Count, and so on.
type Lanes struct {
	Firsts []uint32
	Count  int
	// Unpacked requests the records with their lookup tables expanded, which is the only format that release 0.8 can
	// read.
	Unpacked bool
}

// CopyLanes copies part of the batch at the given index in a shard: the header, and the records of the selected lanes.
// It verifies their checksums. Its memory use does not depend on the size of the records.
func CopyLanes(to io.Writer, shard io.ReaderAt, index int, lanes Lanes) error {
	var r Reader
	var start, stride int64 // start is the offset of the batch's first record, and stride is the stored size of each record.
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

// copier copies the records of a batch. It can decompress them on the way, by replacing one-byte indices with the
// values from the batch's lookup tables.
type copier struct {
	to            io.Writer
	spans         []span
	stored, plain []byte // stored and plain are scratch buffers for the bytes before and after unpacking.
}

func (c *copier) copyRecord(from *io.SectionReader) error {
	var read, written uint32 // These are the running CRCs of the bytes read and written.
	var left []byte          // left is the unconsumed part of the read buffer.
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

	// Read the rest of the record, so that the running CRC includes the stored checksum.
	for left = nil; unread > 0; left = nil {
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

// Unpacked returns the batch with its lookup tables expanded, which is the only format that release 0.8 can read.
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
