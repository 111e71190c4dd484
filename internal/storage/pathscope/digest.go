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

// upload holds the digests of the files that were sent with a job. The files were verified on arrival, but the disk may
// have damaged them since.
type upload struct {
	sums   map[string]digest.Sum // sums maps each file's local path to its SHA-256 and size. The CRC is not set.
	intact *sync.Map             // intact is the set of paths that have been verified so far. It is nil if no file needs verification.
}

// WithIndex returns a copy of the scope that uses the given digest cache in Hasher and KnownHash.
func (s *Scope) WithIndex(index digest.Index) *Scope {
	with := Scope{anywhere: true}
	if s != nil {
		with = *s
	}
	with.index = index
	return &with
}

// WithUpload returns a copy of the scope that knows the SHA-256 and size of its uploaded files. The keys of sums are
// paths as returned by [Scope.Path]. Unless verified is true, Open and Unchanged verify each file the first time it is
// used.
func (s *Scope) WithUpload(sums map[string]digest.Sum, verified bool) *Scope {
	with := *s
	with.upload = upload{sums: sums}
	if !verified {
		with.upload.intact = new(sync.Map)
	}
	return &with
}

// uploaded returns the known checksum of an uploaded file. It reports false unless it is given exactly one path, which
// belongs to the upload.
func (s *Scope) uploaded(paths ...string) (sum digest.Sum, ok bool) {
	if s != nil && len(paths) == 1 {
		sum, ok = s.upload.sums[paths[0]]
	}
	return sum, ok
}

// Verify returns an error if the file at path is part of an upload and is damaged. It returns nil for files that were
// not uploaded.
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
	defer f.Close() // Ignore the error: the file was only read.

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
	return fmt.Errorf("%s has changed since it was hashed, so it was modified or is damaged. Check this machine's disk and "+
		"memory, then submit or resume the job again", path)
}

// DigestOf returns the digest of a file, like [digest.Of]. For an uploaded file, it returns the known digest without
// reading the file.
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

// Unchanged reports whether a file still matches a digest that DigestOf returned earlier.
func (s *Scope) Unchanged(ctx context.Context, path string, d digest.File) bool {
	if _, ok := s.uploaded(path); ok {
		return s.Verify(ctx, path) == nil
	}

	f, err := s.OpenUnverified(path)
	if err != nil {
		return false
	}
	defer f.Close() // Ignore the error: the file was only read.
	return d.Unchanged(ctx, f)
}

// Digest returns a single hex SHA-256 that covers the contents of the files and their paths relative to top.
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

// KnownHash returns the hex SHA-256 of the concatenated files if it is known without reading them. Otherwise it returns
// "".
func (s *Scope) KnownHash(paths ...string) string { return s.hasher(paths).Expected() }

// Hasher lets a caller hash files while it reads them. Write their concatenated content to the returned writer, and
// then call sum to get the hex SHA-256. If the SHA-256 is already known, the writer only checks a CRC, which is many
// times faster. In that case sum fails if the content differs.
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
	// Do not use the persistent digest cache for uploaded files. Each job creates new hard links to the files, which
	// changes their ctime and would invalidate the cached digests.
	if s == nil || s.Sent() {
		return digest.New()
	}
	return s.index.Reading(s.OpenUnverified, paths...)
}
