package blobstore

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// maxList bounds the bytes of a list, which is enough for 200,000 files.
	maxList = 32 << 20
	// maxPath bounds the bytes of a path.
	maxPath = 4096
	scheme  = "sha256:"
)

// File is a file by its content.
type File struct {
	SHA256 string `json:"sha256"` // hex
	Size   int64  `json:"size"`   // bytes
}

// Entry is a file of a list.
type Entry struct {
	// Path is absolute and clean, with slashes.
	Path string `json:"path"`
	File
}

// List names the files of a job.
type List struct {
	// Root is the directory for relative paths of the job, as a Path.
	Root  string  `json:"root"`
	Files []Entry `json:"files"` // by path, ascending
}

// Unsent is the data root of data that are not sent yet. A request with it asks whether the
// coordinators would take them: they refuse it for that reason, or for a better one.
const Unsent = scheme

// IsID reports whether the data root of a job is the id of a list.
func IsID(root string) bool { return strings.HasPrefix(root, scheme) }

// listOf returns the file that an id names.
func listOf(id string) (f File, err error) {
	hash, size, _ := strings.Cut(strings.TrimPrefix(id, scheme), ":")
	f.SHA256 = hash
	if f.Size, err = strconv.ParseInt(size, 10, 64); !IsID(id) || !isHash(hash) || err != nil || f.Size < 0 || f.Size > maxList {
		return f, fmt.Errorf("%.200q is not the id of an upload", id)
	}
	return f, nil
}

func isHash(text string) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && len(raw) == sha256.Size && strings.ToLower(text) == text
}

// encode returns the list as a file, with its id.
func (l *List) encode() (text []byte, id string, err error) {
	if text, err = json.Marshal(l); err != nil {
		return nil, "", err
	}
	if len(text) > maxList {
		return nil, "", fmt.Errorf("%d files are too many to send one by one; pack the folder into a .tar file and name that in the job", len(l.Files))
	}
	sum := sha256.Sum256(text)
	return text, fmt.Sprintf("%s%x:%d", scheme, sum, len(text)), nil
}

// decodeList reads a list and checks every path and length in it.
func decodeList(text []byte) (*List, error) {
	l := &List{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("list of sent files: %w", err)
	}
	if !isPath(l.Root) {
		return nil, fmt.Errorf("list of sent files: data root %.200q is not a valid absolute path on %s; rename it", l.Root, runtime.GOOS)
	}
	for i, f := range l.Files {
		switch {
		case !isPath(f.Path) || f.Path == "/":
			return nil, fmt.Errorf("list of sent files: %.200q is not a valid absolute path on %s; rename it", f.Path, runtime.GOOS)
		case i > 0 && f.Path <= l.Files[i-1].Path:
			return nil, fmt.Errorf("list of sent files: %.200q is out of order", f.Path)
		case !isHash(f.SHA256) || f.Size < 0:
			return nil, fmt.Errorf("list of sent files: %.200q has no valid hash and length", f.Path)
		}
	}
	return l, nil
}

// isPath reports whether a path of another machine is absolute and clean, and can be put below
// a folder of this one.
func isPath(p string) bool {
	return len(p) <= maxPath && strings.HasPrefix(p, "/") && path.Clean(p) == p && !strings.ContainsAny(p, "\x00\\") &&
		(p == "/" || filepath.IsLocal(filepath.FromSlash(p[1:])))
}

// pathOf returns the absolute path of a file of this machine as lists have it. A volume such as C:
// becomes a folder.
func pathOf(file string) (_ string, err error) {
	if !pathscope.IsAbs(file) {
		if file, err = filepath.Abs(file); err != nil {
			return "", err
		}
	}
	p := pathscope.UploadPath("/", file)
	if !isPath(p) || strings.Contains(filepath.ToSlash(file), `\`) {
		return "", errors.New("file names with a backslash or of more than 4096 bytes cannot be sent: " + file)
	}
	return p, nil
}

// Part returns the file as a message.
func (f File) Part() *pb.FilePart {
	raw, _ := hex.DecodeString(f.SHA256) // the receiver refuses an invalid one
	return &pb.FilePart{Sha256: raw, Size: f.Size}
}

// FileOf is the inverse of File.Part.
func FileOf(p *pb.FilePart) File { return File{hex.EncodeToString(p.GetSha256()), p.GetSize()} }

func (f File) check() error {
	if !isHash(f.SHA256) || f.Size < 0 {
		return fmt.Errorf("%.100q of %d bytes is not a file", f.SHA256, f.Size)
	}
	return nil
}
