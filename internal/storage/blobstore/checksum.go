package blobstore

import (
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"hash/crc32"
	"sync"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// A store computes the SHA-256 of a large file once: while it arrives, or when this process first reads it. It
// remembers the CRC-32C of the bytes that matched, which finds later damage at many times the speed.

// maxChecksums bounds the files whose CRC is remembered. One that is forgotten is hashed again.
const maxChecksums = 1 << 21

// minChecksummed is the size in bytes below which opening a file costs more than hashing it.
const minChecksummed = 16 << 10

// checksums holds what a store knows of the content of its large files.
type checksums struct {
	hashed atomic.Int64 // bytes of SHA-256 so far

	mu       sync.Mutex // guards what follows
	crcs     map[File]uint32
	arriving map[string]*checker // by hash, as parts are: of all bytes of a part; only the holder of lockFile writes to it
}

// checker compares the bytes that are written to it with the content of a file.
type checker struct {
	file  File
	known *checksums // nil outside of a store
	sha   hash.Hash  // nil if want is known
	want  uint32
	crc   uint32
	size  int64
}

// Write never fails.
func (c *checker) Write(p []byte) (int, error) {
	c.write(p)
	return len(p), nil
}

func (c *checker) write(p []byte) {
	if c.size += int64(len(p)); c.sha != nil {
		c.sha.Write(p)
	}
	if c.known == nil {
		return
	}
	if c.crc = crc32.Update(c.crc, crc32.MakeTable(crc32.Castagnoli), p); c.sha != nil {
		c.known.hashed.Add(int64(len(p)))
	}
}

// matches reports whether the bytes were those of the file.
func (c *checker) matches() bool {
	if c.sha == nil {
		return c.crc == c.want
	}
	if hex.EncodeToString(c.sha.Sum(nil)) != c.file.SHA256 {
		return false
	}
	if c.known != nil {
		c.known.put(c.file, c.crc)
	}
	return true
}

// NoteChecksums spares hashing files that another process of this machine has just hashed. They need not be here.
func (s *Store) NoteChecksums(sums []pathscope.Checksum) {
	for _, c := range sums {
		s.sums.put(File{c.SHA256, c.Size}, c.CRC)
	}
}

func (k *checksums) put(f File, crc uint32) {
	if f.Size < minChecksummed {
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.crcs == nil || len(k.crcs) == maxChecksums {
		k.crcs = map[File]uint32{}
	}
	k.crcs[f] = crc
}

// reading returns the cheapest checker for a file of the store.
func (k *checksums) reading(f File) *checker {
	k.mu.Lock()
	defer k.mu.Unlock()
	if crc, ok := k.crcs[f]; ok {
		return &checker{file: f, known: k, want: crc}
	}
	return &checker{file: f, known: k, sha: sha256.New()}
}

// of returns the CRCs that are known of some files.
func (k *checksums) of(files []File) map[File]uint32 {
	k.mu.Lock()
	defer k.mu.Unlock()
	known := map[File]uint32{}
	for _, f := range files {
		if crc, ok := k.crcs[f]; ok {
			known[f] = crc
		}
	}
	return known
}

// forget makes the next read of a file compute its SHA-256.
func (k *checksums) forget(f File) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.crcs, f)
}

// receiving returns the checker that has seen all have bytes of a large part, or nil if there is none.
func (k *checksums) receiving(f File, have int64) *checker {
	k.mu.Lock()
	defer k.mu.Unlock()
	if have == 0 && f.Size >= minChecksummed {
		if k.arriving == nil {
			k.arriving = map[string]*checker{}
		}
		k.arriving[f.SHA256] = &checker{file: f, known: k, sha: sha256.New()}
	}
	if c := k.arriving[f.SHA256]; c != nil && c.file == f && c.size == have {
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
