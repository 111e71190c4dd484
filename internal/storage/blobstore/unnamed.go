package blobstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
)

// PutUnnamed stores a file of which the sender knows only the size and the CRC-32C, so that it is hashed only here.
// The file is held until release, which the caller must call also after an error.
func (s *Store) PutUnnamed(ctx context.Context, size int64, crc uint32, r io.Reader) (f File, release func(), err error) {
	var name [sha256.Size]byte
	_, _ = rand.Read(name[:]) // it never fails
	part, release := File{hex.EncodeToString(name[:]), size}, func() {}
	if _, err := s.expect(ctx, []File{part}); err != nil {
		return f, release, err
	}
	defer s.release([]File{part})
	defer os.Remove(s.path("parts", part.SHA256)) // no transfer can continue it

	c := &checker{known: &s.sums, sha: sha256.New()}
	buffer := make([]byte, min(size, chunkBytes))
	for c.size < size {
		data := buffer[:min(size-c.size, chunkBytes)]
		if err := readChunk(r, part, c.size, data); err != nil {
			return f, release, err
		}
		if err := s.add(part, c.size, data); err != nil {
			return f, release, err
		}
		c.write(data)
	}
	if c.crc != crc {
		return f, release, ErrDiffers
	}

	f = File{hex.EncodeToString(c.sha.Sum(nil)), size}
	s.sums.put(f, c.crc)
	release = s.Hold(f)
	defer s.written.fire()
	defer s.lockFile(f)()
	return f, release, errors.Join(s.promote(s.path("parts", part.SHA256), f), s.syncNames())
}
