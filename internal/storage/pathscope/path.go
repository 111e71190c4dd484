package pathscope

import (
	"path"
	"path/filepath"
	"strings"
)

// Paths in a job mean the same on every platform: "/" and "\" both separate names, and a path is
// absolute if it begins with a separator or a drive.

// ToSlash replaces all backslashes in a path from a job file with slashes, on every platform.
func ToSlash(name string) string { return strings.ReplaceAll(name, `\`, "/") }

// IsAbs reports whether a path from a job file is absolute in either Unix or Windows syntax.
func IsAbs(name string) bool {
	name = ToSlash(name)
	return strings.HasPrefix(name, "/") || hasDrive(name)
}

// hasDrive reports whether a slash-separated path begins with a drive letter, as in C:/.
func hasDrive(name string) bool {
	return len(name) > 2 && name[1:3] == ":/" && ('a' <= name[0] && name[0] <= 'z' || 'A' <= name[0] && name[0] <= 'Z')
}

// UploadPath converts a path from a job file to its form within an upload, which is absolute, clean and
// slash-separated. A relative path is resolved against root. C:\data becomes /C/data, and \\host\share becomes
// /host/share.
func UploadPath(root, name string) string {
	if !IsAbs(name) {
		name = root + "/" + name
	}
	name = strings.TrimPrefix(ToSlash(name), "//?/")
	if hasDrive(name) {
		name = name[:1] + name[2:]
	}
	return path.Clean("/" + name)
}

// Path resolves a file name from a job against the job's data root, and returns the file's location on this machine.
func (s *Scope) Path(root, name string) string {
	if s.Sent() {
		return filepath.Join(s.top, filepath.FromSlash(UploadPath(root, name)))
	}
	literal, portable := localPath(root, name), localPath(root, ToSlash(name))
	if literal != portable {
		// Prefer the literal name if it exists, because on Unix a file name may contain a backslash.
		if _, err := s.Stat(literal); err == nil {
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
