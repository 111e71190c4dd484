// Package parsecache caches the result of parsing a file, so that later passes over the file need not parse it again. A
// cache entry is a sequence of opaque blocks plus metadata. Its key is derived from the file's content and the parser's
// settings.
//
// A [Session] covers all passes that are made while one dataset is prepared. It hashes each file once and verifies each
// entry once. Entries are stored in a datacache.Dir, where other processes and later jobs can find them. If no such
// directory is usable, they are kept in a temporary directory until the session ends. Any failure is treated as a cache
// miss.
package parsecache

import (
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// A session caches the parse results of its first fewFiles files regardless of their size, and keeps the first headSize
// bytes of each in memory. Any further file is cached only if it has at least minSize bytes, because writing thousands
// of small entries takes longer than parsing the files again.
const (
	fewFiles = 32
	headSize = 256 << 10
	minSize  = 1 << 20
)

// Session tracks the files and cache entries that are used while one dataset is prepared. It is safe for concurrent
// use.
type Session struct {
	mu       sync.Mutex
	temp     datacache.Dir       // temp is the fallback cache directory. It is empty until it is first needed.
	heads    map[string][]byte   // heads holds the first bytes of files, keyed by each file's name, size and modification time.
	verified map[string]verified // verified holds the entries that have passed their checksum, by key.
	refused  map[string]bool     // refused is the set of keys whose entries did not fit on disk.
}

type sessionKey struct{}

// With returns a context that carries a new Session, or ctx itself if it already has one. Calling end deletes the new
// session's temporary files.
func With(ctx context.Context) (_ context.Context, end func()) {
	if ctx.Value(sessionKey{}) != nil {
		return ctx, func() {}
	}
	s := &Session{heads: map[string][]byte{}, verified: map[string]verified{}, refused: map[string]bool{}}
	return context.WithValue(digest.With(ctx, ""), sessionKey{}, s), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.temp != "" {
			_ = os.RemoveAll(string(s.temp)) // Ignore the error: leftover files only waste space.
		}
	}
}

// File gives access to the cached parse results of one open file.
type File struct {
	// Head holds the first bytes of the file, or nil if they are not cached. Parsers inspect it to detect their
	// settings.
	Head []byte

	session *Session
	dir     datacache.Dir
	scope   *pathscope.Scope
	file    *os.File
	version string
	digest  digest.File // digest is the file's content hash. It is zero if there is no cache directory.
}

// Of returns a handle to the cached parse results of an open file. The file must have been opened through the given
// path scope, and dir is the cache directory. Of returns nil if ctx carries no [Session], or if the file is not worth
// caching.
func Of(ctx context.Context, dir datacache.Dir, scope *pathscope.Scope, f *os.File) *File {
	s, _ := ctx.Value(sessionKey{}).(*Session)
	if s == nil {
		return nil
	}
	version, info, err := versionOf(f)
	if err != nil {
		return nil
	}
	file := &File{Head: s.head(f, version, info.Size()), session: s, dir: dir, scope: scope, file: f, version: version}
	if file.Head == nil && info.Size() < minSize {
		return nil
	}
	if dir != "" {
		// On an error the digest stays empty, which disables the shared cache below.
		file.digest, _ = scope.DigestOf(digest.With(ctx, string(dir)), f.Name())
	}
	if file.digest.SHA256 == "" {
		file.dir = ""
	}
	return file
}

// head returns the first bytes of a file, and caches them in memory. Only the session's first fewFiles files are cached
// this way, and head returns nil for all others.
func (s *Session) head(f *os.File, version string, size int64) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heads[version] == nil && len(s.heads) < fewFiles {
		head := make([]byte, min(size, headSize))
		if _, err := f.ReadAt(head, 0); err == nil {
			s.heads[version] = head
		}
	}
	return s.heads[version]
}

func (s *Session) isRefused(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refused[key]
}

func (s *Session) setRefused(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused[key] = true
}

// versionOf returns a string with the file's name, size and modification time, which changes when the file is written.
func versionOf(f *os.File) (version string, info os.FileInfo, err error) {
	if info, err = f.Stat(); err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("%s %d %d", f.Name(), info.Size(), info.ModTime().UnixNano()), info, nil
}

// unchanged reports whether the file still has the content from which its cache keys were computed.
func (f *File) unchanged(ctx context.Context) bool {
	version, _, _ := versionOf(f.file)
	if version != f.version || f.dir == "" {
		return version == f.version
	}
	return f.isAtItsPath() && f.scope.Unchanged(ctx, f.file.Name(), f.digest)
}

// isAtItsPath reports whether the open file is still the one at its path. The digest was computed by path, so it could
// otherwise belong to a different file.
func (f *File) isAtItsPath() bool {
	opened, _ := f.file.Stat() // Ignore the errors: SameFile returns false if either result is nil.
	named, _ := f.scope.Stat(f.file.Name())
	return os.SameFile(opened, named)
}

// Key returns the cache key for the result of parsing the file with the given settings.
func (f *File) Key(settings ...any) string {
	if f.dir == "" {
		return datacache.Key("parsed", f.version, settings)
	}
	return datacache.Key("parsed", f.digest.SHA256, settings)
}

// tempDir returns the session's temporary directory, or "" if it cannot be made.
func (s *Session) tempDir() datacache.Dir {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.temp == "" {
		dir, _ := os.MkdirTemp("", "lockstep-*.parsed")
		s.temp = datacache.Dir(dir)
	}
	return s.temp
}
