package blobstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// PutUnnamed stores a file whose SHA-256 is not known in advance. The sender provides only the size and the CRC-32C, so
// the SHA-256 is computed just once, by the store. The file is protected from eviction until release is called. The
// caller must call release even after an error.
func (s *Store) PutUnnamed(ctx context.Context, size int64, crc uint32, r io.Reader) (f File, release func(), err error) {
	part, release := randomPart(size), func() {}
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
	return s.complete(part, sum)
}

// randomPart makes up a name under which a file can arrive while its hash is unknown.
func randomPart(size int64) File {
	var name [sha256.Size]byte
	_, _ = rand.Read(name[:]) // crypto/rand.Read never fails.
	return File{hex.EncodeToString(name[:]), size}
}

// complete turns a part from randomPart into the file with the given checksums, and holds that file.
func (s *Store) complete(part File, sum digest.Sum) (f File, release func(), err error) {
	f = File{sum.SHA256, sum.Size}
	release = s.Hold(f)
	defer s.written.fire()
	defer s.lockFile(f)()
	return f, release, errors.Join(s.promote(s.path("parts", part.SHA256), sum), s.syncNames())
}

// Draft is a file that is being written into the store, and whose hash and perhaps size are not known yet.
type Draft struct {
	*os.File
	ctx   context.Context // Each read and write reports progress to ctx.
	store *Store
	part  File
}

// PutDraft stores the file that the callback writes. It first reserves space for the expected size, and reserves more
// whenever a write goes beyond that, so the file never exceeds the store's limit. The file is protected from eviction
// until release is called. The caller must call release even after an error.
func (s *Store) PutDraft(ctx context.Context, expected int64, write func(*Draft) error) (f File, release func(), err error) {
	d, release := &Draft{ctx: ctx, store: s, part: randomPart(expected)}, func() {}
	path := s.path("parts", d.part.SHA256)
	defer s.Hold(d.part)()
	defer s.release([]File{d.part})
	defer os.Remove(path)

	if _, err := s.expectMissing([]File{d.part}); err != nil {
		return f, release, err
	}
	if d.File, err = os.OpenFile(path, os.O_RDWR, 0); err != nil {
		return f, release, err
	}
	if err := errors.Join(write(d), d.Close()); err != nil {
		return f, release, err
	}

	sum, err := s.hash(ctx, path)
	if err != nil {
		return f, release, err
	}
	return s.complete(d.part, sum)
}

// WriteAt appends data to the draft, whose current length must be offset. It returns ErrFull if the data do not fit.
func (d *Draft) WriteAt(data []byte, offset int64) (int, error) {
	progress.Advance(d.ctx)
	if end := offset + int64(len(data)); end > d.part.Size {
		d.part.Size = end
		if _, err := d.store.expectMissing([]File{d.part}); err != nil {
			return 0, err
		}
	}
	if err := d.store.add(d.part, offset, data); err != nil {
		return 0, err
	}
	return len(data), nil
}

// ReadAt implements io.ReaderAt.
func (d *Draft) ReadAt(data []byte, offset int64) (int, error) {
	progress.Advance(d.ctx)
	return d.File.ReadAt(data, offset)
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
