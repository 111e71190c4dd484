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

// Sum holds the checksums and the size of a sequence of bytes.
type Sum struct {
	SHA256 string // in hexadecimal
	Size   int64
	CRC    uint32 // CRC-32C
}

// Hasher is an io.Writer that computes the [Sum] of the bytes written to it. It lets a caller hash data while it reads
// or writes them for another purpose.
type Hasher struct {
	sha  hash.Hash // sha computes the SHA-256. It is nil if the Hasher only checks the CRC against an expected sum.
	want Sum
	got  Sum
	done func(Sum) // done, if not nil, is called with the result of each call of Sum.
}

// New returns a Hasher that computes both the SHA-256 and the CRC-32C.
func New() *Hasher { return &Hasher{sha: sha256.New()} }

// Expect returns a Hasher that only checks the size and CRC of the bytes against an expected sum. This detects
// accidental damage, but not deliberate tampering.
func Expect(want Sum) *Hasher { return &Hasher{want: want} }

// Write implements io.Writer. It never returns an error.
func (h *Hasher) Write(p []byte) (int, error) {
	if h.sha != nil {
		h.sha.Write(p)
	}
	h.got.CRC = crc32.Update(h.got.CRC, crc32.MakeTable(crc32.Castagnoli), p)
	h.got.Size += int64(len(p))
	return len(p), nil
}

// Size returns the number of bytes written so far.
func (h *Hasher) Size() int64 { return h.got.Size }

// Expected returns the SHA-256 that was passed to [Expect], or "" if the Hasher computes the SHA-256 itself.
func (h *Hasher) Expected() string { return h.want.SHA256 }

// Sum returns the checksums of the bytes written so far. For a Hasher from [Expect], the SHA256 field is empty if the
// bytes do not match the expected sum.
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

// readBytes is the buffer size for hashing. It is small enough that the data stay in the CPU cache.
const readBytes = 128 << 10

// Read hashes everything from the reader, and returns the Sum. size is the approximate length, and only determines the
// buffer size. Read reports progress to ctx, and stops when ctx ends.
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
