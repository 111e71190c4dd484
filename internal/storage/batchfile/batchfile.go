// Package batchfile is the format in which the batches of a fed job are stored and sent.
//
//	shard    batches of consecutive steps, one after the other
//	batch    a header, then its records
//	header   the number of records, the bytes of one, the bytes of the layout; the digest; the layout; a CRC-32C
//	layout   JSON: the name, dtype, shape and size that each array has in one record, sorted by name
//	record   its part of each array; a CRC-32C
//
// Numbers are little-endian uint32. Each record has a checksum of its own, so a worker reads and verifies only its
// lanes. The digest of a batch is the SHA-256 of its other bytes, without the checksums. It does not
// depend on the shard, the step or the lanes.
package batchfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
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

// Encode returns the batch of some arrays. Each must have Bytes bytes for every record.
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

	headerBytes := fixedBytes + len(layout)
	b := make([]byte, fixedBytes, headerBytes+checksumBytes+records*(size+checksumBytes))
	for i, n := range []int{records, size, len(layout)} {
		binary.LittleEndian.PutUint32(b[4*i:], uint32(n))
	}
	b = append(b, layout...)[:headerBytes+checksumBytes]

	digest := sha256.New()
	digest.Write(b[:countsBytes])
	digest.Write(layout)
	for record := range records {
		start := len(b)
		for _, a := range arrays {
			b = append(b, a.Data[record*a.Bytes:][:a.Bytes]...)
		}
		digest.Write(b[start:])
		b = binary.LittleEndian.AppendUint32(b, checksum(b[start:]))
	}

	copy(b[countsBytes:], digest.Sum(nil))
	binary.LittleEndian.PutUint32(b[headerBytes:], checksum(b[:headerBytes]))
	return b, nil
}

func withinLimits(records, recordBytes, layoutBytes int) bool {
	return records > 0 && records <= maxRecords && recordBytes > 0 && recordBytes <= maxRecordBytes && layoutBytes > 0 && layoutBytes <= maxLayoutBytes
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }
