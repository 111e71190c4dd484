// Package batchfile defines the format for storing and sending the batches of a fed job, which is a job whose client
// streams the training batches to the cluster.
//
//	shard    the batches of consecutive steps, concatenated
//	batch    a header, followed by the records
//	header   three counts (records, bytes per record, bytes of the layout), the digest,
//	         the layout, the spans, and a CRC-32C
//	layout   JSON with the name, dtype, and per-record shape and size of each array, sorted by name
//	spans    lookup tables that compress a packed batch; absent in other batches
//	record   the record's slice of each array, followed by a CRC-32C
//
// Numbers are little-endian uint32. In a packed batch, the highest bit of the third count is set. Packing replaces each
// value of a channel that has at most 256 distinct values with a one-byte index into a table (see pack.go).
//
// Each record has its own checksum, so a worker needs to read and verify only the records of its own lanes, the slices
// of the batch that it computes. The digest of a batch is the SHA-256 of its unpacked bytes, excluding the digest
// itself and the checksums. It does not depend on the shard, the step, the lanes or the packing.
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
	// MaxBytes is the maximum total size of the arrays in one batch.
	MaxBytes int64 = 16 << 30
	// MaxSteps is the maximum number of batches in a shard. It is small because a reader has to skip over batches one
	// by one.
	MaxSteps = 64
	// ChunkBytes is the payload size of one gRPC message. It keeps messages below 32 KiB, because for any larger
	// message gRPC zeroes a buffer of 1 MiB.
	ChunkBytes = 32<<10 - 64

	maxRecords     = 1 << 20
	maxRecordBytes = 1 << 30
	maxLayoutBytes = 1 << 20

	countsBytes = 12
	// fixedBytes is the size of the fixed-length start of a batch header: its three counts and its digest.
	fixedBytes    = countsBytes + sha256.Size
	checksumBytes = 4
	packedFlag    = 1 << 31
)

// ErrDamaged means that the bytes are not a valid batch. Read another copy.
var ErrDamaged = errors.New("the stored batch is damaged")

// ErrUnfit means that a batch does not match the job, so no worker can train on it. Fail the job.
var ErrUnfit = errors.New("the batch from the data loader does not match the inputs that the job expects")

// Array is one named tensor of a batch, such as the inputs or the targets.
type Array struct {
	Name  string `json:"name"`
	DType string `json:"dtype"` // DType is a safetensors type name, such as "F32".
	Shape []int  `json:"shape"` // Shape is the shape of one record, without the batch dimension.
	Bytes int    `json:"bytes"` // Bytes is the size of one record of this array.
	// Data holds the values of all records. It is only used as input to Encode.
	Data []byte `json:"-"`
}

// Batch is an encoded batch.
type Batch []byte

// Records returns the number of records.
func (b Batch) Records() int { return int(binary.LittleEndian.Uint32(b)) }

// Digest returns the digest in the header.
func (b Batch) Digest() Digest { return Digest(b[countsBytes:fixedBytes]) }

// Encode builds a batch from arrays, and compresses channels with lookup tables where possible. The Data of each array
// must hold records × Bytes bytes.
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
	switch {
	case records < 1 || records > maxRecords:
		return nil, fmt.Errorf("the batch has %d records, but it must have between 1 and %d", records, maxRecords)
	case size < 1 || size > maxRecordBytes:
		return nil, fmt.Errorf("each record of the batch takes %d bytes, but a record's size must be between 1 byte and 1 GiB", size)
	case len(layout) > maxLayoutBytes:
		return nil, fmt.Errorf("the batch has too many arrays (%d): their names and shapes take more than %d bytes", len(arrays), maxLayoutBytes)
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

// appendHeader encodes a batch header into b, which must be empty. The spans argument holds the encoded lookup tables
// that compress the batch, and is nil for an uncompressed batch.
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
