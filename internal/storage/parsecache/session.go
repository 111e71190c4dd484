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
	"io"
	"os"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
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
	digests  map[string]digest   // by version
	verified map[string]verified // by key
	refused  map[string]bool     // the keys of entries that had no room
}

// digest is the hash of a version of a file.
type digest struct {
	sum string
	// settled means that the file was so old that writing it again changes its modification time.
	settled bool
}

type sessionKey struct{}

// With returns a context with a session, unless ctx has one. end removes its temporary files.
func With(ctx context.Context) (_ context.Context, end func()) {
	if ctx.Value(sessionKey{}) != nil {
		return ctx, func() {}
	}
	s := &Session{heads: map[string][]byte{}, digests: map[string]digest{}, verified: map[string]verified{}, refused: map[string]bool{}}
	return context.WithValue(ctx, sessionKey{}, s), func() {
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
	file    *os.File
	version string
	digest  digest // zero without a cache directory
}

// Of returns the entries of f in dir. It returns nil if ctx has no session, or f is not to be cached.
func Of(ctx context.Context, dir datacache.Dir, f *os.File) *File {
	s, _ := ctx.Value(sessionKey{}).(*Session)
	if s == nil {
		return nil
	}
	version, info, err := versionOf(f)
	if err != nil {
		return nil
	}
	file := &File{Head: s.head(f, version, info.Size()), session: s, dir: dir, file: f, version: version}
	if file.Head == nil && info.Size() < minSize {
		return nil
	}
	if dir != "" && s.digestOf(version).sum == "" {
		_, _ = Hash(ctx, f) // after a failure there is no digest
	}
	if file.digest = s.digestOf(version); file.digest.sum == "" {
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

func (s *Session) digestOf(version string) digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.digests[version]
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

// Hash returns the datacache.Hash of a file, which the session of ctx remembers, if there is one.
func Hash(ctx context.Context, f *os.File) (string, error) {
	version, info, err := versionOf(f)
	if err != nil {
		return "", err
	}
	s, _ := ctx.Value(sessionKey{}).(*Session)
	if s != nil && s.digestOf(version).settled {
		return s.digestOf(version).sum, nil
	}
	settled := time.Since(info.ModTime()) > TimeResolution
	if _, err := f.Seek(0, io.SeekStart); err != nil { // only hashing uses the position: parsers read at offsets
		return "", err
	}
	sum, err := datacache.Hash(ctx, io.LimitReader(f, info.Size()))
	if s != nil && err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.digests[version] = digest{sum, settled}
	}
	return sum, err
}

// TimeResolution is that of the coarsest file systems. A file that was written less than this before
// it was hashed may change again and keep its modification time.
const TimeResolution = 2 * time.Second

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
	if version != f.version || f.dir == "" || f.digest.settled {
		return version == f.version
	}
	sum, _ := Hash(ctx, f.file)
	return sum == f.digest.sum
}

// Key returns the name of the entry that a parser with these settings makes of the file.
func (f *File) Key(settings ...any) string {
	if f.dir == "" {
		return datacache.Key("parsed", f.version, settings)
	}
	return datacache.Key("parsed", f.digest.sum, settings)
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
