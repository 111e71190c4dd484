package pathscope

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// keySuffix is the file name suffix of the private keys that `lockstep certs` writes.
const keySuffix = "-key.pem"

// ForNode returns the scope for one job on a coordinator or worker. It allows the files below dirs, or all files if
// dirs is empty. It always excludes the files and directories in secrets, private keys from `lockstep certs`, AWS
// credentials, and /proc, which exposes environment variables.
func ForNode(dirs []string, secrets ...string) (*Scope, error) {
	s, err := Within(dirs)
	if err != nil {
		return nil, err
	}
	if s == nil {
		s = &Scope{anywhere: true}
	}
	always := []string{"/proc", os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), os.Getenv("AWS_CONFIG_FILE"), os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")}
	if home, err := os.UserHomeDir(); err == nil {
		always = append(always, filepath.Join(home, ".aws"))
	}
	s.private = &private{}
	for _, path := range append(always, secrets...) {
		if info, err := os.Stat(path); err == nil {
			s.private.files = append(s.private.files, info)
		}
	}
	return s, nil
}

// private is a set of files and directories that jobs must not read. They are compared by file identity, so a link or a
// different spelling of the path cannot bypass the check.
type private struct{ files []fs.FileInfo }

// is reports whether a file is in the private set, or is named like a private key.
func (p *private) is(info fs.FileInfo) bool {
	return strings.HasSuffix(strings.ToLower(info.Name()), keySuffix) ||
		slices.ContainsFunc(p.files, func(f fs.FileInfo) bool { return os.SameFile(f, info) })
}

// covers reports whether a path leads to a private file or into a private directory. It also works for paths that do
// not exist, so that error messages do not reveal which private files exist.
func (p *private) covers(path string) bool {
	for resolved := false; ; path = filepath.Dir(path) {
		if !resolved {
			if target, err := filepath.EvalSymlinks(path); err == nil {
				path, resolved = target, true
			}
		}
		if info, err := os.Stat(path); err == nil && (p.is(info) || info.IsDir() && isDataDir(path)) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
	}
}

// isDataDir reports whether dir is the data directory of any lockstep node. It recognizes one by the subdirectories of
// its blob store.
func isDataDir(dir string) bool {
	return !slices.ContainsFunc([]string{"files", "parts", "trees"}, func(sub string) bool {
		_, err := os.Stat(filepath.Join(dir, "sent", sub))
		return err != nil
	})
}

// checkPrivate returns ErrOutside if a path is private.
func (s *Scope) checkPrivate(path string) error {
	if s == nil || s.private == nil {
		return nil
	}
	// A path that is not absolute here is taken to start with a Windows drive letter. Such a path cannot exist on Unix.
	if !filepath.IsAbs(path) && !strings.HasPrefix(path, string(filepath.Separator)) {
		return &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	if !s.anywhere {
		path = filepath.Clean(path) // Clean the path, because Scope.enter does the same before the file is opened.
	}
	if s.private.covers(path) {
		return fmt.Errorf("%s: %w: a node's data directory and keys are private; keep data in another directory", path, ErrOutside)
	}
	return nil
}

// guard wraps the file system of the directory at path, so that private files in it cannot be opened.
func (s *Scope) guard(files fs.FS, path string) fs.FS {
	if s == nil || s.private == nil {
		return files
	}
	if !s.anywhere {
		path = filepath.Clean(path)
	}
	return &guardedFS{files: files, scope: s, prefix: path + string(filepath.Separator)}
}

// guardedFS is a file system that refuses to open private files, or links to them.
type guardedFS struct {
	files  fs.FS
	scope  *Scope
	prefix string
	// public caches the subdirectories that are known not to be private, so that checking each further regular file in
	// them costs only one Lstat.
	public sync.Map
}

// Open implements fs.FS.
func (g *guardedFS) Open(name string) (fs.File, error) {
	path, folder := g.prefix+filepath.FromSlash(name), filepath.Dir(name)
	info, err := os.Lstat(path)
	ordinary := err == nil && info.Mode().IsRegular() && !g.scope.private.is(info)
	if _, public := g.public.Load(folder); !public || !ordinary {
		if err := g.scope.checkPrivate(path); err != nil {
			return nil, err
		}
		if ordinary {
			g.public.Store(folder, true)
		}
	}
	return g.files.Open(name)
}
