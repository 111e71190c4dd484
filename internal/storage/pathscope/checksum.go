package pathscope

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io"
)

// Checksum describes a file that this machine has hashed, when it arrived or since.
type Checksum struct {
	SHA256 string // hex
	// Size and CRC, a CRC-32C, are of the bytes that had this SHA-256.
	Size int64
	CRC  uint32
}

// WithChecksums returns the scope with the checksums of some files, by the paths that Path returns.
func (s *Scope) WithChecksums(known map[string]Checksum) *Scope {
	with := *s
	with.known = known
	return &with
}

// KnownHash returns the hex SHA-256 of a file with a Checksum, or "". It reads nothing.
func (s *Scope) KnownHash(path string) string {
	if s == nil {
		return ""
	}
	return s.known[path].SHA256
}

// Hasher returns a writer for the content of some files, one after the other, and a function that returns its hex
// SHA-256. A single file with a Checksum is compared with that instead, at many times the speed; sum fails if it differs.
func (s *Scope) Hasher(paths ...string) (content io.Writer, sum func() (string, error)) {
	if s == nil || len(paths) != 1 || s.known[paths[0]].SHA256 == "" {
		h := sha256.New()
		return h, func() (string, error) { return hex.EncodeToString(h.Sum(nil)), nil }
	}
	want, got := s.known[paths[0]], &crcWriter{}
	return got, func() (string, error) {
		if got.size != want.Size || got.crc != want.CRC {
			return "", fmt.Errorf("%s has changed since it arrived; check this machine's disk and memory, then submit or resume the job again", paths[0])
		}
		return want.SHA256, nil
	}
}

type crcWriter struct {
	size int64
	crc  uint32
}

func (w *crcWriter) Write(p []byte) (int, error) {
	w.size, w.crc = w.size+int64(len(p)), crc32.Update(w.crc, crc32.MakeTable(crc32.Castagnoli), p)
	return len(p), nil
}
