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

// fill writes all of an empty part, and returns the sum that c gives its bytes.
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

// takeOffer copies an expected file if another process of this machine offers it, and reports whether the store has it now.
func (s *Store) takeOffer(f File) bool {
	offer, ok := s.Cache.Offered(f.SHA256)
	if !ok || offer.Size != f.Size {
		return false
	}
	from, err := atomicfile.Open(offer.Path)
	if err != nil {
		return false
	}
	defer from.Close() // opened for reading only

	defer s.written.fire()
	defer s.lockFile(f)()
	if s.HasFile(f) || s.arrived(f) > 0 { // another transfer was first
		return s.HasFile(f)
	}

	part := s.path("parts", f.SHA256)
	if sum, _ := s.fill(f, from, s.sums.checker(f, digest.Expect(offer.Sum))); sum != offer.Sum {
		_ = os.Truncate(part, 0) // the sender begins there, or learns that the part is gone
		return false
	}
	return errors.Join(s.promote(part, offer.Sum), s.syncNames()) == nil
}
