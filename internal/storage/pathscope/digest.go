package pathscope

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// upload has the digests of the files that were sent with a job. They were checked on arrival, but a disk may damage a file later.
type upload struct {
	sums   map[string]digest.Sum // by path, without CRC
	intact *sync.Map             // the paths that are verified; nil if all are
}

// WithIndex returns the scope with an index for Hasher and KnownHash.
func (s *Scope) WithIndex(index digest.Index) *Scope {
	with := Scope{anywhere: true}
	if s != nil {
		with = *s
	}
	with.index = index
	return &with
}

// WithUpload returns the scope with the SHA-256 and size of its files, by the paths that Path returns. Unless they have just
// been verified, Open and Unchanged verify each once.
func (s *Scope) WithUpload(sums map[string]digest.Sum, verified bool) *Scope {
	with := *s
	with.upload = upload{sums: sums}
	if !verified {
		with.upload.intact = new(sync.Map)
	}
	return &with
}

// uploaded returns the sum of a file of an upload.
func (s *Scope) uploaded(paths ...string) (sum digest.Sum, ok bool) {
	if s != nil && len(paths) == 1 {
		sum, ok = s.upload.sums[paths[0]]
	}
	return sum, ok
}

// Verify returns an error if a file of an upload is damaged, and nil for other files.
func (s *Scope) Verify(ctx context.Context, path string) error {
	want, ok := s.uploaded(path)
	if !ok || s.upload.intact == nil {
		return nil
	}
	if _, ok := s.upload.intact.Load(path); ok {
		return nil
	}

	f, err := s.OpenUnverified(path)
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading only

	got, err := s.index.Check(want.SHA256, want.Size).Read(ctx, f, want.Size)
	if err != nil {
		return err
	}
	if got.SHA256 != want.SHA256 {
		return errChanged(path)
	}
	s.upload.intact.Store(path, true)
	return nil
}

func errChanged(path string) error {
	return fmt.Errorf("%s has changed since it was hashed; check this machine's disk and memory, then submit or resume the job again", path)
}

// DigestOf returns the digest of a file, as [digest.Of] does. It reads no file of an upload.
func (s *Scope) DigestOf(ctx context.Context, path string) (digest.File, error) {
	if sum, ok := s.uploaded(path); ok {
		return digest.File{Sum: sum}, nil
	}
	if (s == nil || s.anywhere) && s.checkPrivate(path) == nil {
		if info, err := os.Stat(path); err == nil {
			if d, ok := digest.Known(ctx, path, info); ok {
				return d, nil
			}
		}
	}
	return digest.OfPath(ctx, s.OpenUnverified, path, nil)
}

// Unchanged reports whether a file still has the result of DigestOf.
func (s *Scope) Unchanged(ctx context.Context, path string, d digest.File) bool {
	if _, ok := s.uploaded(path); ok {
		return s.Verify(ctx, path) == nil
	}

	f, err := s.OpenUnverified(path)
	if err != nil {
		return false
	}
	defer f.Close() // opened for reading only
	return d.Unchanged(ctx, f)
}

// Digest returns the hex SHA-256 over the content of some files and their paths relative to top.
func (s *Scope) Digest(ctx context.Context, top string, paths []string) (string, error) {
	files := make([]digest.File, len(paths))
	err := digest.Each(ctx, len(paths), 0, func(ctx context.Context, i int) (err error) {
		files[i], err = s.DigestOf(ctx, paths[i])
		return err
	})
	if err != nil {
		return "", err
	}

	all := sha256.New()
	for i, path := range paths {
		name, err := filepath.Rel(top, path)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(all, "%s %s\x00", files[i].SHA256, filepath.ToSlash(name))
	}
	return hex.EncodeToString(all.Sum(nil)), nil
}

// KnownHash returns the hex SHA-256 of some files, one after the other, or "" if that takes reading them.
func (s *Scope) KnownHash(paths ...string) string { return s.hasher(paths).Expected() }

// Hasher returns a writer for the content of some files, one after the other, and a function that returns its hex
// SHA-256. If that is known, the content is only compared with it, at many times the speed; sum fails if it differs.
func (s *Scope) Hasher(paths ...string) (content io.Writer, sum func() (string, error)) {
	h := s.hasher(paths)
	return h, func() (string, error) {
		if got := h.Sum().SHA256; got != "" {
			return got, nil
		}
		return "", errChanged(paths[0])
	}
}

func (s *Scope) hasher(paths []string) *digest.Hasher {
	if sum, ok := s.uploaded(paths...); ok {
		return s.index.Check(sum.SHA256, sum.Size)
	}
	if s == nil || s.Sent() { // every job links the files of its upload anew, which changes their stamps
		return digest.New()
	}
	return s.index.Reading(s.OpenUnverified, paths...)
}
