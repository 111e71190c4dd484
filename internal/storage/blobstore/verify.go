package blobstore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// readBytes is the buffer size for verifying files. It is small enough that the data stay in the CPU cache while they
// are hashed.
const readBytes = 128 << 10

// scrubThrottle is the ratio of the time that Scrub sleeps to the time that it spends reading.
const scrubThrottle = 50

// verified is a reader that checks a file against its hash. If the file is damaged, it returns ErrDiffers instead of
// the last bytes, so that a damaged file never looks complete.
type verified struct {
	io.ReadCloser
	*checker
	read    int64
	damaged func() // damaged, if not nil, is called when the check fails.
}

func (v *verified) Read(p []byte) (int, error) {
	if v.read == v.file.Size {
		return 0, io.EOF
	}
	n, err := v.ReadCloser.Read(p[:min(int64(len(p)), v.file.Size-v.read)])
	v.write(p[:n])
	complete := v.read+int64(n) == v.file.Size
	if complete && !v.matches() || !complete && err == io.EOF || machine.KindOf(err) == machine.Unreadable {
		if v.damaged != nil {
			v.damaged()
		}
		return 0, ErrDiffers
	}
	v.read += int64(n)
	return n, err
}

// Verify wraps a reader so that it fails with ErrDiffers if its content does not match the file's hash and size.
func (f File) Verify(r io.Reader) io.Reader {
	return &verified{ReadCloser: io.NopCloser(r), checker: &checker{file: f, hasher: digest.New()}}
}

// Read opens a stored file for verified reading. If the file is damaged, the reader fails with ErrDiffers and the store
// deletes the file, so that it will be fetched again.
func (s *Store) Read(f File) (io.ReadCloser, error) {
	return s.read(f, s.index().Check(f.SHA256, f.Size))
}

func (s *Store) read(f File, h *digest.Hasher) (io.ReadCloser, error) {
	if !s.HasFile(f) {
		return nil, fs.ErrNotExist
	}
	file, err := atomicfile.Open(s.path("files", f.SHA256))
	if err != nil {
		return nil, err
	}
	opened, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &verified{ReadCloser: file, checker: s.sums.checker(f, h), damaged: func() {
		_ = file.Close() // Close the file first, because Windows cannot delete an open file.
		s.discard(f, opened)
	}}, nil
}

// OpenUnverified opens a file of the store for random access. The caller must verify what it reads.
func (s *Store) OpenUnverified(f File) (*os.File, error) {
	if !s.HasFile(f) {
		return nil, fs.ErrNotExist
	}
	return atomicfile.Open(s.path("files", f.SHA256))
}

// discard removes a damaged file, unless a good copy has replaced it meanwhile.
func (s *Store) discard(f File, damaged fs.FileInfo) {
	s.mu.Lock()
	path := s.path("files", f.SHA256)
	now, err := os.Stat(path)
	removed := err == nil && os.SameFile(now, damaged) && s.deleteLocked("files", f.SHA256) == nil
	s.mu.Unlock()
	if removed && s.OnDamage != nil {
		s.OnDamage(f)
	}
}

// VerifyList verifies the stored files in the list with the given id, and deletes the damaged ones. It reports whether
// it found any.
func (s *Store) VerifyList(ctx context.Context, id string) (damaged bool) {
	files, err := s.Files(id)
	had := len(files) - len(s.Missing(files))
	return err == nil && s.verify(ctx, files...) == nil && len(files)-len(s.Missing(files)) < had
}

// HasIntact reports whether the store has an undamaged copy of a file. Unlike HasFile, it reads the content.
func (s *Store) HasIntact(ctx context.Context, f File) bool {
	return s.verify(ctx, f) == nil && s.HasFile(f)
}

// verify checks each of the given files that the store has, and deletes the damaged ones. Missing and damaged files are
// not errors.
func (s *Store) verify(ctx context.Context, files ...File) error {
	return digest.Each(ctx, len(files), 0, func(ctx context.Context, i int) error {
		if !s.HasFile(files[i]) {
			return nil
		}
		return s.verifyBy(ctx, files[i], s.index().Check(files[i].SHA256, files[i].Size))
	})
}

func (s *Store) verifyBy(ctx context.Context, f File, h *digest.Hasher) error {
	r, err := s.read(f, h)
	var buffer []byte
	if err == nil {
		defer r.Close()
		buffer = make([]byte, min(f.Size, readBytes))
	}
	for err == nil && ctx.Err() == nil {
		progress.Advance(ctx)
		_, err = r.Read(buffer)
	}
	if err == io.EOF || errors.Is(err, ErrDiffers) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, ctx.Err())
}

// Scrub verifies the SHA-256 of every file, to find damage while other machines still have good copies. It throttles
// itself to read for only about 2% of the time.
func (s *Store) Scrub(ctx context.Context) error {
	all, err := s.recount()
	err = cmp.Or(err, s.forgetSenders())
	for _, k := range all {
		began := time.Now()
		err = cmp.Or(err, s.verifyBy(ctx, File{k.name, k.size}, digest.New()))
		select {
		case <-time.After(scrubThrottle * time.Since(began)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}
