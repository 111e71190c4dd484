package pathscope

import (
	"path"
	"path/filepath"
	"strings"
)

// Paths in a job mean the same on every platform: "/" and "\" both separate names, and a path is
// absolute if it begins with a separator or a drive.

// ToSlash replaces the backslashes in a path of a job.
func ToSlash(name string) string { return strings.ReplaceAll(name, `\`, "/") }

// IsAbs reports whether a path of a job is absolute.
func IsAbs(name string) bool {
	name = ToSlash(name)
	return strings.HasPrefix(name, "/") || hasDrive(name)
}

// hasDrive reports whether a path with slashes begins like C:/.
func hasDrive(name string) bool {
	return len(name) > 2 && name[1:3] == ":/" && ('a' <= name[0] && name[0] <= 'z' || 'A' <= name[0] && name[0] <= 'Z')
}

// UploadPath returns the path that a file of a job has within an upload: absolute, clean and with
// slashes. C:\data becomes /C/data, and \\host\share becomes /host/share.
func UploadPath(root, name string) string {
	if !IsAbs(name) {
		name = root + "/" + name
	}
	if name = strings.TrimPrefix(ToSlash(name), "//?/"); hasDrive(name) {
		name = name[:1] + name[2:]
	}
	return path.Clean("/" + name)
}

// Path returns where the file lies that a job with this data root names.
func (s *Scope) Path(root, name string) string {
	if s.Sent() {
		return filepath.Join(s.top, filepath.FromSlash(UploadPath(root, name)))
	}
	literal, portable := localPath(root, name), localPath(root, ToSlash(name))
	if literal != portable {
		if _, err := s.Stat(literal); err == nil { // on Unix, a file name may contain a backslash
			return literal
		}
	}
	return portable
}

func localPath(root, name string) string {
	if IsAbs(name) {
		return filepath.FromSlash(name)
	}
	return filepath.Join(root, name)
}
