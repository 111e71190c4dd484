package blobstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// PutUnnamed stores a file whose SHA-256 is not known in advance. The sender provides only the size and the CRC-32C, so
// the SHA-256 is computed just once, by the store. The file is protected from eviction until release is called. The
// caller must call release even after an error.
func (s *Store) PutUnnamed(ctx context.Context, size int64, crc uint32, r io.Reader) (f File, release func(), err error) {
	var name [sha256.Size]byte
	_, _ = rand.Read(name[:]) // crypto/rand.Read never fails.
	part, release := File{hex.EncodeToString(name[:]), size}, func() {}
	if _, err := s.expect(ctx, []File{part}); err != nil {
		return f, release, err
	}
	defer s.release([]File{part})
	// The partial file has a random name, so no later transfer could resume it.
	defer os.Remove(s.path("parts", part.SHA256))

	sum, err := s.fill(part, r, s.sums.checker(part, digest.New()))
	if err != nil {
		return f, release, err
	}
	if sum.CRC != crc {
		return f, release, ErrDiffers
	}

	f = File{sum.SHA256, size}
	release = s.Hold(f)
	defer s.written.fire()
	defer s.lockFile(f)()
	return f, release, errors.Join(s.promote(s.path("parts", part.SHA256), sum), s.syncNames())
}

// fill copies a whole file from the reader into an empty partial file in the store. It hashes the bytes with the given
// checker on the way, and returns their checksums.
func (s *Store) fill(part File, r io.Reader, c *checker) (digest.Sum, error) {
	buffer := make([]byte, min(part.Size, chunkBytes))
	for have := int64(0); have < part.Size; have = c.hasher.Size() {
		data := buffer[:min(part.Size-have, chunkBytes)]
		if err := readChunk(r, part, have, data); err != nil {
			return digest.Sum{}, err
		}
		if err := s.add(part, have, data); err != nil {
			return digest.Sum{}, err
		}
		c.write(data)
	}
	return c.hasher.Sum(), nil
}

// takeOffer copies a file from another local process that offers it through the data cache, which avoids a network
// transfer. Space for the file must already be reserved. It reports whether the store now has the file.
func (s *Store) takeOffer(f File) bool {
	offer, ok := s.Cache.Offered(f.SHA256)
	if !ok || offer.Size != f.Size {
		return false
	}
	from, err := atomicfile.Open(offer.Path)
	if err != nil {
		return false
	}
	defer from.Close() // Ignore the error: the file was only read.

	defer s.written.fire()
	defer s.lockFile(f)()
	if s.HasFile(f) || s.arrived(f) > 0 { // Another transfer has already started or completed the file.
		return s.HasFile(f)
	}

	part := s.path("parts", f.SHA256)
	if sum, _ := s.fill(f, from, s.sums.checker(f, digest.Expect(offer.Sum))); sum != offer.Sum {
		// Discard the bad copy, so that the sender starts at offset 0. If the partial file is gone, the sender's next
		// write reports that.
		_ = os.Truncate(part, 0)
		return false
	}
	return errors.Join(s.promote(part, offer.Sum), s.syncNames()) == nil
}
