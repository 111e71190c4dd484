package digest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"hash/crc32"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

// Sum describes some bytes.
type Sum struct {
	SHA256 string // hex
	Size   int64
	CRC    uint32 // CRC-32C
}

// Hasher describes the bytes that are written to it, while they pass for another purpose.
type Hasher struct {
	sha  hash.Hash // nil if only the CRC is compared with want
	want Sum
	got  Sum
	done func(Sum) // gets the result; may be nil
}

// New returns a Hasher for any bytes.
func New() *Hasher { return &Hasher{sha: sha256.New()} }

// Expect returns a Hasher that only compares bytes with a sum, by their CRC. That finds damage, but not a forgery.
func Expect(want Sum) *Hasher { return &Hasher{want: want} }

// Write never fails.
func (h *Hasher) Write(p []byte) (int, error) {
	if h.sha != nil {
		h.sha.Write(p)
	}
	h.got.CRC = crc32.Update(h.got.CRC, crc32.MakeTable(crc32.Castagnoli), p)
	h.got.Size += int64(len(p))
	return len(p), nil
}

// Size returns the number of bytes so far.
func (h *Hasher) Size() int64 { return h.got.Size }

// Expected returns the SHA-256 that the Hasher compares bytes with, or "" if it hashes them.
func (h *Hasher) Expected() string { return h.want.SHA256 }

// Sum describes the bytes. Its SHA256 is "" if they are not the expected ones.
func (h *Hasher) Sum() Sum {
	sum := h.got
	if h.sha != nil {
		sum.SHA256 = hex.EncodeToString(h.sha.Sum(nil))
	} else if sum.Size == h.want.Size && sum.CRC == h.want.CRC {
		sum = h.want
	}

	if h.done != nil {
		h.done(sum)
	}
	return sum
}

// readBytes is the size of a read that stays in the CPU's cache while it is hashed.
const readBytes = 128 << 10

// Read writes all of r to the Hasher, and returns its Sum. size is about the length of r. It reports progress, and stops when ctx ends.
func (h *Hasher) Read(ctx context.Context, r io.Reader, size int64) (Sum, error) {
	buffer := make([]byte, min(size+512, readBytes))
	for ctx.Err() == nil {
		progress.Advance(ctx)
		n, err := r.Read(buffer)
		_, _ = h.Write(buffer[:n])
		if err == io.EOF {
			return h.Sum(), nil
		}
		if err != nil {
			return Sum{}, err
		}
	}
	return Sum{}, context.Cause(ctx)
}
