package blobstore

import (
	"sync"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// A store computes the SHA-256 of a file while it arrives. Its index has the CRC of a large one, which finds later
// damage at many times the speed.

// minChecksummed is the size in bytes below which a file is not hashed piece by piece.
const minChecksummed = 16 << 10

// checksums holds the hashes of the parts that arrive.
type checksums struct {
	hashed atomic.Int64 // bytes of SHA-256 so far

	mu       sync.Mutex          // guards arriving
	arriving map[string]*checker // by hash, as parts are: of all bytes of a part; only the holder of lockFile writes to it
}

// checker compares the bytes that are written to it with the content of a file.
type checker struct {
	file   File
	hasher *digest.Hasher
	hashed *atomic.Int64 // nil outside of a store
}

func (k *checksums) checker(f File, h *digest.Hasher) *checker { return &checker{f, h, &k.hashed} }

func (c *checker) write(p []byte) {
	_, _ = c.hasher.Write(p) // it never fails
	if c.hashed != nil && c.hasher.Expected() == "" {
		c.hashed.Add(int64(len(p)))
	}
}

// matches reports whether the bytes were those of the file.
func (c *checker) matches() bool { return c.hasher.Sum().SHA256 == c.file.SHA256 }

// receiving returns the checker that has seen all have bytes of a large part, or nil if there is none.
func (k *checksums) receiving(f File, have int64) *checker {
	k.mu.Lock()
	defer k.mu.Unlock()
	if have == 0 && f.Size >= minChecksummed {
		if k.arriving == nil {
			k.arriving = map[string]*checker{}
		}
		k.arriving[f.SHA256] = k.checker(f, digest.New())
	}
	if c := k.arriving[f.SHA256]; c != nil && c.file == f && c.hasher.Size() == have {
		return c
	}
	delete(k.arriving, f.SHA256)
	return nil
}

// received ends a transfer. If the file is incomplete, its part is read again after the next one.
func (k *checksums) received(f File) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.arriving, f.SHA256)
}
