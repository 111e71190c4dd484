package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
)

// Relabel verifies a checkpoint, and returns the content and the hex SHA-256 of a copy that belongs to another job
// (State.Job). The copy has the same size, and its tensors are read from the file instead of being held in memory.
func Relabel(file *io.SectionReader, job string) (content io.Reader, digest string, err error) {
	old, err := Verify(io.NewSectionReader(file, 0, file.Size()))
	if err != nil {
		return nil, "", err
	}
	if len(old.Job) != len(job) {
		return nil, "", fmt.Errorf("%w: %q is not the digest of a job", ErrCorrupt, old.Job)
	}

	// A safetensors file begins with the length of its JSON header.
	header := make([]byte, 8)
	if _, err := file.ReadAt(header, 0); err != nil {
		return nil, "", err
	}
	header = make([]byte, 8+binary.LittleEndian.Uint64(header))
	if _, err := file.ReadAt(header, 0); err != nil {
		return nil, "", err
	}
	header = bytes.Replace(header, []byte(old.Job), []byte(job), 1)
	unsealed := func() io.Reader {
		start := int64(len(header))
		return io.MultiReader(bytes.NewReader(header), io.NewSectionReader(file, start, file.Size()-start-sha256.Size))
	}

	hash := sha256.New()
	if _, err := io.Copy(hash, unsealed()); err != nil {
		return nil, "", err
	}
	seal := hash.Sum(nil)
	hash.Write(seal)
	return io.MultiReader(unsealed(), bytes.NewReader(seal)), hex.EncodeToString(hash.Sum(nil)), nil
}
