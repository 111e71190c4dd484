package blobstore

import (
	"sync"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// A store computes the SHA-256 of a file while the file arrives. For a large file it also records a CRC in the digest
// index. The CRC detects later damage many times faster than SHA-256 does.

// minChecksummed is the smallest file size, in bytes, for which the store hashes a file incrementally as its chunks
// arrive.
const minChecksummed = 16 << 10

// checksums holds the running hashes of the files that are being received.
type checksums struct {
	hashed atomic.Int64 // hashed counts the bytes that the store has run through SHA-256.

	mu sync.Mutex // guards arriving
	// arriving maps a file's SHA-256 to a checker that has hashed all bytes received so far. Only the goroutine that
	// holds the file's lock (Store.lockFile) may write to the checker.
	arriving map[string]*checker
}

// checker hashes the bytes that are written to it, to verify that they are the content of a given file.
type checker struct {
	file   File
	hasher *digest.Hasher
	hashed *atomic.Int64 // hashed points to the store's count of hashed bytes. It is nil if the checker belongs to no store.
}

func (k *checksums) checker(f File, h *digest.Hasher) *checker { return &checker{f, h, &k.hashed} }

func (c *checker) write(p []byte) {
	_, _ = c.hasher.Write(p) // Writing to a hasher never fails.
	if c.hashed != nil && c.hasher.Expected() == "" {
		c.hashed.Add(int64(len(p)))
	}
}

// matches reports whether the bytes written so far have the SHA-256 of the expected file.
func (c *checker) matches() bool { return c.hasher.Sum().SHA256 == c.file.SHA256 }

// receiving returns the running hash of a large file that is being received, given the number of bytes that have
// arrived. It starts a new hash if no bytes have arrived yet. It returns nil if the file is small, or if no running
// hash covers exactly the bytes that have arrived.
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

// received discards the running hash of a file whose transfer has ended, successfully or not. If a later transfer
// completes the file, the store has to read it back from disk to verify it.
func (k *checksums) received(f File) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.arriving, f.SHA256)
}
