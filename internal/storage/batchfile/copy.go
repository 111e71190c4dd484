package batchfile

import (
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

	if _, err := to.Write(r.header); err != nil {
		return err
	}

	buffer := make([]byte, min(stride, copyBytes))
	for _, first := range lanes.Firsts {
		for record := int64(first); record < int64(r.Records); record += int64(lanes.Count) {
			if err := copyRecord(to, io.NewSectionReader(shard, start+record*stride, stride), buffer); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyRecord copies a record and its checksum through the buffer. It holds back the last piece of a damaged record.
func copyRecord(to io.Writer, from *io.SectionReader, buffer []byte) error {
	var crc uint32
	for unread := from.Size(); unread > 0; {
		piece := buffer[:min(unread, int64(len(buffer)))]
		if err := readFull(from, piece); err != nil {
			return err
		}

		unread -= int64(len(piece))
		crc = update(crc, piece)
		if unread == 0 && crc != residue {
			return ErrDamaged
		}
		if _, err := to.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

func update(crc uint32, data []byte) uint32 {
	return crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), data)
}
