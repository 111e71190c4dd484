// Package batchfile is the format in which the batches of a fed job are stored and sent.
//
//	shard    batches of consecutive steps, one after the other
//	batch    a header, then its records
//	header   the number of records, the bytes of one, the bytes of the layout; the digest; the layout; spans; a CRC-32C
//	layout   JSON: the name, dtype, shape and size that each array has in one record, sorted by name
//	spans    only in a packed batch, whose third number has its highest bit set: the tables of pack.go
//	record   its part of each array; a CRC-32C
//
// Numbers are little-endian uint32. Each record has a checksum of its own, so a worker reads and verifies only its
// lanes. The digest of a batch is the SHA-256 of its other bytes when it is unpacked, without the checksums. It does not
// depend on the shard, the step, the lanes or the packing.
package batchfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const (
	// MaxBytes bounds the arrays of one batch together.
	MaxBytes int64 = 16 << 30
	// MaxSteps bounds the batches of a shard, because a reader skips them one by one.
	MaxSteps = 64
	// ChunkBytes is the data of one message. For a message above 32 KiB, gRPC clears a buffer of 1 MiB.
	ChunkBytes = 32<<10 - 64

	maxRecords     = 1 << 20
	maxRecordBytes = 1 << 30
	maxLayoutBytes = 1 << 20

	countsBytes   = 12
	fixedBytes    = countsBytes + sha256.Size // of a header, before the layout
	checksumBytes = 4
	packedFlag    = 1 << 31
)

// ErrDamaged means that the bytes are not a batch: read another copy.
var ErrDamaged = errors.New("the stored batch is damaged")

// ErrUnfit means that no worker can train on a batch: fail the job.
var ErrUnfit = errors.New("the loader's batch does not fit the job")

// Array is one array of a batch.
type Array struct {
	Name  string `json:"name"`
	DType string `json:"dtype"` // as in safetensors
	Shape []int  `json:"shape"` // of one record
	Bytes int    `json:"bytes"` // of one record
	// Data has all records; only Encode reads it.
	Data []byte `json:"-"`
}

// Batch is an encoded batch.
type Batch []byte

// Records returns the number of records.
func (b Batch) Records() int { return int(binary.LittleEndian.Uint32(b)) }

// Digest returns the digest in the header.
func (b Batch) Digest() Digest { return Digest(b[countsBytes:fixedBytes]) }

// Encode returns the batch of some arrays, packed where that is possible. Each must have Bytes bytes for every record.
func Encode(records int, arrays []Array) (Batch, error) {
	arrays = slices.SortedFunc(slices.Values(arrays), func(a, b Array) int { return cmp.Compare(a.Name, b.Name) })
	layout, err := json.Marshal(arrays)
	if err != nil {
		return nil, err
	}

	size := 0
	for _, a := range arrays {
		size += a.Bytes
	}
	if !withinLimits(records, size, len(layout)) {
		return nil, fmt.Errorf("%d records of %d bytes in %d arrays are not supported; a record must have 1 byte to 1 GiB", records, size, len(arrays))
	}

	digest := sha256.New()
	digest.Write(appendCounts(nil, records, size, uint32(len(layout))))
	digest.Write(layout)
	for record := range records {
		for _, a := range arrays {
			digest.Write(a.Data[record*a.Bytes:][:a.Bytes])
		}
	}

	columns, stride := pack(records, arrays), checksumBytes
	for _, c := range columns {
		stride += c.bytes
	}
	spans := encodeSpans(columns)

	b := make([]byte, 0, fixedBytes+len(layout)+len(spans)+checksumBytes+records*stride)
	b = appendHeader(b, records, size, Digest(digest.Sum(nil)), layout, spans)
	for record := range records {
		start := len(b)
		for _, c := range columns {
			b = append(b, c.record(record)...)
		}
		b = binary.LittleEndian.AppendUint32(b, checksum(b[start:]))
	}
	return b, nil
}

func appendCounts(b []byte, records, recordBytes int, layoutBytes uint32) []byte {
	for _, n := range []uint32{uint32(records), uint32(recordBytes), layoutBytes} {
		b = binary.LittleEndian.AppendUint32(b, n)
	}
	return b
}

// appendHeader fills an empty slice. spans is nil unless the batch is packed.
func appendHeader(b []byte, records, recordBytes int, digest Digest, layout, spans []byte) []byte {
	layoutBytes := uint32(len(layout))
	if spans != nil {
		layoutBytes |= packedFlag
	}

	b = appendCounts(b, records, recordBytes, layoutBytes)
	for _, part := range [][]byte{digest[:], layout, spans} {
		b = append(b, part...)
	}
	return binary.LittleEndian.AppendUint32(b, checksum(b))
}

func withinLimits(records, recordBytes, layoutBytes int) bool {
	return records > 0 && records <= maxRecords && recordBytes > 0 && recordBytes <= maxRecordBytes && layoutBytes > 0 && layoutBytes <= maxLayoutBytes
}

func checksum(data []byte) uint32 { return update(0, data) }
