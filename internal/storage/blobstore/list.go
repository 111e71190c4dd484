package blobstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// maxList is the maximum size of an encoded file list in bytes, which also bounds its memory use. It is enough for
	// three million files.
	maxList = 512 << 20
	// maxPath is the maximum length of a path in bytes.
	maxPath = 4096
	scheme  = "sha256:"
)

// File identifies a file by the hash and size of its content.
type File struct {
	SHA256 string `json:"sha256"` // in hexadecimal
	Size   int64  `json:"size"`   // in bytes
}

// Entry is one file in a [List], together with its path.
type Entry struct {
	// Path is the file's location on the machine that sent it. It is absolute, clean and slash-separated.
	Path string `json:"path"`
	File
}

// List describes the files of a job by their paths and content hashes.
type List struct {
	// Root is the directory against which the job's relative paths are resolved. It is absolute and clean, with
	// slashes.
	Root  string  `json:"root"`
	Files []Entry `json:"files"` // sorted by path
	// Kept is set only in a list of shards. It lists the shards that are on workers, and so are not among Files.
	Kept []KeptShard `json:"kept,omitempty"`
}

// KeptShard is a shard that stays on the worker which decoded it.
type KeptShard struct {
	File
	Worker  string `json:"worker"`
	Address string `json:"address"`
}

// Unsent is a placeholder data root for a job or dataset whose files have not been uploaded yet. A client sends a
// request with it to find out, before a large upload, whether the coordinators would accept that request. They always
// refuse it. If the only reason is the missing data, the client can go ahead with the upload.
const Unsent = scheme

// IsID reports whether a job's data root is the id of an uploaded file list rather than a path.
func IsID(root string) bool { return strings.HasPrefix(root, scheme) }

// ListFile parses the id of a file list, and returns the hash and size of the file that stores the list.
func ListFile(id string) (f File, err error) {
	rest, known := strings.CutPrefix(id, scheme)
	if !known {
		rest, known = strings.CutPrefix(id, shardScheme)
	}
	hash, size, _ := strings.Cut(rest, ":")
	f.SHA256 = hash
	f.Size, err = strconv.ParseInt(size, 10, 64)
	if !known || !isHash(hash) || err != nil || f.Size < 0 || f.Size > maxList {
		return f, fmt.Errorf("%w: %.200q does not identify an earlier upload. To upload new files, leave the request's data_root empty "+
			"and list the files in its upload field", ErrInvalid, id)
	}
	return f, nil
}

func isHash(text string) bool {
	return len(text) == 2*sha256.Size && strings.TrimLeft(text, "0123456789abcdef") == ""
}

// encode returns the list's JSON encoding and the id derived from it.
func (l *List) encode() (text []byte, id string, err error) {
	if text, err = json.Marshal(l); err != nil {
		return nil, "", err
	}
	if len(text) > maxList {
		return nil, "", fmt.Errorf("%w: %d files are too many to upload one by one; pack them into .tar files and use those in the job", ErrInvalid, len(l.Files))
	}
	sum := sha256.Sum256(text)
	return text, fmt.Sprintf("%s%x:%d", scheme, sum, len(text)), nil
}

// PutList builds a list from the given entries, stores it, and returns its id. The entries may be in any order, and
// their paths may be relative to root. The store does not need to have the listed files.
func (s *Store) PutList(ctx context.Context, root string, files []Entry) (id string, err error) {
	if s.noUploads {
		return "", s.noUploadsError()
	}
	l := &List{Root: pathscope.UploadPath("/", root)}
	if !pathscope.IsAbs(root) || !isPath(l.Root) {
		return "", fmt.Errorf("%w: the data root %.200q is not an absolute path", ErrInvalid, root)
	}
	for _, f := range files {
		at := pathscope.UploadPath(l.Root, f.Path)
		if !isPath(at) || at == "/" || at == l.Root {
			return "", fmt.Errorf("%w: %.200q is not a valid path for an uploaded file", ErrInvalid, f.Path)
		}
		if err := f.check(); err != nil {
			return "", fmt.Errorf("%.200s: %w", f.Path, err)
		}
		l.Files = append(l.Files, Entry{at, f.File})
	}
	l.sort()
	l.Files = slices.Compact(l.Files)
	for i := 1; i < len(l.Files); i++ {
		if at := l.Files[i].Path; at == l.Files[i-1].Path {
			return "", fmt.Errorf("%w: two different files have the path %.200q", ErrInvalid, at)
		}
	}
	return s.putList(ctx, l)
}

func (l *List) sort() {
	slices.SortFunc(l.Files, func(a, b Entry) int { return strings.Compare(a.Path, b.Path) })
}

func (s *Store) putList(ctx context.Context, l *List) (id string, err error) {
	text, id, err := l.encode()
	if err != nil {
		return "", err
	}
	f, err := ListFile(id)
	if err != nil {
		return "", err
	}
	return id, s.Put(ctx, f, bytes.NewReader(text))
}

// decodeList reads a list and checks every path and length in it.
func decodeList(text []byte) (*List, error) {
	l := &List{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("the list of uploaded files is damaged: %w", err)
	}
	if !isPath(l.Root) {
		return nil, fmt.Errorf("the upload's data root %.200q is not a valid absolute path on %s; rename it", l.Root, runtime.GOOS)
	}
	for i, f := range l.Files {
		switch {
		case !isPath(f.Path) || f.Path == "/":
			return nil, fmt.Errorf("the uploaded file %.200q does not have a valid absolute path on %s; rename it", f.Path, runtime.GOOS)
		case i > 0 && f.Path <= l.Files[i-1].Path:
			return nil, fmt.Errorf("the list of uploaded files is damaged: %.200q is out of order", f.Path)
		case !isHash(f.SHA256) || f.Size < 0:
			return nil, fmt.Errorf("the list of uploaded files is damaged: %.200q has no valid hash and length", f.Path)
		}
	}
	for _, k := range l.Kept {
		if err := k.check(); err != nil {
			return nil, fmt.Errorf("the list of the dataset's shards is damaged: %w", err)
		}
	}
	return l, nil
}

// isPath reports whether a path from another machine is absolute and clean, and can safely be placed below a local
// directory.
func isPath(p string) bool {
	return len(p) <= maxPath && strings.HasPrefix(p, "/") && path.Clean(p) == p && !strings.ContainsAny(p, "\x00\\") &&
		(p == "/" || filepath.IsLocal(filepath.FromSlash(p[1:])))
}

// pathOf converts a local path to the form used in file lists, which is absolute and slash-separated. A Windows volume
// name becomes a directory, so C:\data turns into /C/data.
func pathOf(file string) (_ string, err error) {
	if !pathscope.IsAbs(file) {
		if file, err = filepath.Abs(file); err != nil {
			return "", err
		}
	}
	p := pathscope.UploadPath("/", file)
	if !isPath(p) || strings.Contains(filepath.ToSlash(file), `\`) {
		return "", errors.New("cannot upload a file whose path contains a backslash or is longer than 4096 bytes; rename it: " + file)
	}
	return p, nil
}

// Part converts the file's hash and size to a protobuf message.
func (f File) Part() *pb.FilePart {
	raw, _ := hex.DecodeString(f.SHA256) // Ignore the error: the receiver rejects an invalid hash.
	return &pb.FilePart{Sha256: raw, Size: f.Size}
}

// FileOf is the inverse of File.Part.
func FileOf(p *pb.FilePart) File { return File{hex.EncodeToString(p.GetSha256()), p.GetSize()} }

func (f File) check() error {
	if !isHash(f.SHA256) {
		return fmt.Errorf("%w: the sha256 of a file, %.100q, is not a SHA-256 hash; it must be 32 bytes long (base64 in JSON)", ErrInvalid, f.SHA256)
	}
	if f.Size < 0 {
		return fmt.Errorf("%w: the size of a file is negative (%d)", ErrInvalid, f.Size)
	}
	return nil
}
