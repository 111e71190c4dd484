// Package parsecache keeps what was parsed of a file, so that later passes over the file need not
// read it. An entry is a sequence of blocks with metadata, named by the content of the file and the
// settings of the parser. The package knows nothing of what is in a block.
//
// A Session spans the passes of one preparation. It hashes each file once and verifies each entry
// once. Entries lie in a datacache.Dir, where other processes and later jobs find them; without a
// usable one they lie in a temporary directory until the session ends. Any failure is a cache miss.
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

// Of its first fewFiles files, a session keeps headSize bytes in memory. Of further ones it caches only
// those of minSize bytes or more: adding thousands of small entries takes longer than parsing again.
const (
	fewFiles = 32
	headSize = 256 << 10
	minSize  = 1 << 20
)

// Session remembers the files and entries that one preparation has seen. It is safe for concurrent use.
type Session struct {
	mu       sync.Mutex
	temp     datacache.Dir       // "" until it is needed
	heads    map[string][]byte   // by version
	verified map[string]verified // by key
	refused  map[string]bool     // the keys of entries that had no room
}

type sessionKey struct{}

// With returns a context with a session, unless ctx has one. end removes its temporary files.
func With(ctx context.Context) (_ context.Context, end func()) {
	if ctx.Value(sessionKey{}) != nil {
		return ctx, func() {}
	}
	s := &Session{heads: map[string][]byte{}, verified: map[string]verified{}, refused: map[string]bool{}}
	return context.WithValue(digest.With(ctx, ""), sessionKey{}, s), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.temp != "" {
			_ = os.RemoveAll(string(s.temp)) // it is only space
		}
	}
}

// File gives access to the entries of one open file.
type File struct {
	// Head is the beginning of the file, or nil. Parsers look at it before they know their settings.
	Head []byte

	session *Session
	dir     datacache.Dir
	scope   *pathscope.Scope
	file    *os.File
	version string
	digest  digest.File // zero without a cache directory
}

// Of returns the entries in dir of f, which scope has opened. It returns nil if ctx has no session, or f is not to be cached.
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
		file.digest, _ = scope.DigestOf(digest.With(ctx, string(dir)), f.Name()) // after a failure there is no digest
	}
	if file.digest.SHA256 == "" {
		file.dir = ""
	}
	return file
}

// head returns the beginning of one of the session's first files, or nil.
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

// versionOf returns a text that changes when f is written.
func versionOf(f *os.File) (version string, info os.FileInfo, err error) {
	if info, err = f.Stat(); err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("%s %d %d", f.Name(), info.Size(), info.ModTime().UnixNano()), info, nil
}

// unchanged reports whether the file is still the one that its keys stand for.
func (f *File) unchanged(ctx context.Context) bool {
	version, _, _ := versionOf(f.file)
	if version != f.version || f.dir == "" {
		return version == f.version
	}
	return f.isAtItsPath() && f.scope.Unchanged(ctx, f.file.Name(), f.digest)
}

// isAtItsPath reports whether the open file is the one that was hashed by its path.
func (f *File) isAtItsPath() bool {
	opened, _ := f.file.Stat() // SameFile is false after an error
	named, _ := f.scope.Stat(f.file.Name())
	return os.SameFile(opened, named)
}

// Key returns the name of the entry that a parser with these settings makes of the file.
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
