package outfile

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// Origin describes what an output file is made from. It protects existing files from outputs whose names the user did
// not type, and from outputs whose content does not show their [Kind], such as plain text.
//
// A name that a command derives may already be in use. Both sales.2025.csv and sales.2026.csv are trained into
// sales.safetensors, and the import of net.onnx writes net.yaml, which may be a hand-written job. Scripts rely on these
// names, so instead of choosing another one, the command moves the existing file aside. It replaces only a file that
// has the same origin and has not been edited since.
//
// A model file stores no paths, so that its hash does not depend on them. A small record in ~/.lockstep/origins
// therefore remembers the origin of each output. Two origins are the same if they share either Data or Source.
type Origin struct {
	Data string // Data is the path or URL of a model's training data, or "".
	// Source is the path of the file that the output is made from, such as a job file, or another text that identifies
	// its source. It may be "".
	Source string
	// Recognizes, if not nil, reports whether the content of an existing file shows that it has this origin. It covers
	// files without a record, such as those of an earlier release or in a renamed folder.
	Recognizes func(path string) bool
}

// record is the stored origin of one output file.
type record struct {
	// Path is the absolute path of the output file. The record is deleted once that file is gone.
	Path string `json:"model"`
	// Data and Source are digests of the fields of Origin. Those are not stored, because a URL may hold a secret.
	Data   string `json:"data"`
	Source string `json:"job,omitempty"`
	Name   string `json:"name"` // Name is the file name, without extension, that the file gets if it is moved aside.
	// Size and Modified are the file's size and modification time. They reveal whether the file was edited or replaced
	// after this record was written.
	Size     int64 `json:"size"`
	Modified int64 `json:"modified"`
}

// Write calls write, which must create or replace the file at path. If a file of another origin is there, Write moves
// it aside first, and logs its new name. The old file is moved back if write fails or produces the same content.
//
// A nil Origin replaces any file. It suits a path that the user has typed, and whose kind [Guard] has checked.
func (o *Origin) Write(ctx context.Context, path string, log io.Writer, write func() error) error {
	if o == nil {
		return write()
	}

	aside := o.asidePath(path)
	if aside != "" {
		if err := atomicfile.Rename(path, aside); err != nil {
			return fmt.Errorf("%s already exists, and cannot be moved aside: %w", path, err)
		}
	}

	err := write()
	switch {
	case aside == "":
	case !exists(path) || sameContent(ctx, path, aside):
		err = errors.Join(err, atomicfile.Rename(aside, path))
	default:
		fmt.Fprintf(log, "lockstep: the existing %s came from another source or was edited, so it was moved to %s\n", path, aside)
	}

	if err == nil && o.Data+o.Source != "" {
		o.remember(path)
	}
	return err
}

// Replace is like the function [Replace], but keeps a file of another origin, as [Origin.Write] does.
func (o *Origin) Replace(ctx context.Context, path string, log io.Writer, write func(io.Writer) error) error {
	return o.Write(ctx, path, log, func() error { return Replace(path, write) })
}

// asidePath returns an unused name for the existing file at path. It returns "" if there is no such file, or if the
// file is empty or has this origin.
func (o *Origin) asidePath(path string) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return ""
	}

	extension := filepath.Ext(path)
	name := strings.TrimSuffix(path, extension)
	if old := readRecord(recordPath(path)); old.Size == info.Size() && old.Modified == info.ModTime().UnixNano() {
		sameData := o.Data != "" && old.Data == locationDigest(o.Data)
		sameSource := o.Source != "" && old.Source == locationDigest(o.Source)
		if sameData || sameSource {
			return ""
		}
		name = filepath.Join(filepath.Dir(path), old.Name)
	}
	if o.Recognizes != nil && o.Recognizes(path) {
		return ""
	}

	aside := name + extension
	// A job name cannot contain a dot, so the numbered name never collides with the default name of a later model.
	for n := 1; exists(aside); n++ {
		aside = fmt.Sprintf("%s.%d%s", name, n, extension)
	}
	return aside
}

// remember records the origin of a newly written file. It ignores errors, because commands must also work without a
// writable home directory. A missing record can only cause a file to be kept.
func (o *Origin) remember(path string) {
	info, err := os.Stat(path)
	file := recordPath(path)
	if err != nil || file == "" || os.MkdirAll(filepath.Dir(file), 0o700) != nil {
		return
	}
	pruneRecords(filepath.Dir(file))

	name := strings.TrimSuffix(filepath.Base(o.Data), filekind.Extension(o.Data))
	if name == "" || name[0] == '.' || strings.ContainsAny(name, "*?[") {
		// There are no data, or a glob pattern or a URL query gives no usable name, so use the file's current name.
		name = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	}
	absolute, _ := filepath.Abs(path) // Ignore the error: the absolute path is only needed for pruning old records.

	// Marshal cannot fail on strings and numbers.
	text, _ := json.Marshal(record{absolute, locationDigest(o.Data), locationDigest(o.Source), name, info.Size(), info.ModTime().UnixNano()})
	_ = atomicfile.WritePrivate(file, text)
}

// pruneRecords deletes the records of files that no longer exist, so that their folder does not grow without bound.
func pruneRecords(dir string) {
	entries, _ := os.ReadDir(dir) // Ignore the error: the next command prunes again.
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		if output := readRecord(file).Path; output != "" && !exists(output) {
			_ = os.Remove(file)
		}
	}
}

// readRecord returns the record in a file, or the zero value if that file is missing or damaged.
func readRecord(file string) (r record) {
	text, _ := os.ReadFile(file)
	if json.Unmarshal(text, &r) != nil {
		return record{}
	}
	return r
}

// recordPath returns the file that holds the record of an output, or "" if the user has no home directory.
func recordPath(output string) string {
	dir, err := join.Home("origins")
	if err != nil {
		return ""
	}
	return filepath.Join(dir, locationDigest(output))
}

// sameContent reports whether two files can be read and have the same content.
func sameContent(ctx context.Context, a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	if errA != nil || errB != nil || infoA.Size() != infoB.Size() {
		return false
	}

	digestA, errA := digest.OfPath(ctx, os.Open, a, nil)
	digestB, errB := digest.OfPath(ctx, os.Open, b, nil)
	return errA == nil && errB == nil && digestA.Sum == digestB.Sum
}

// locationDigest returns a hash that identifies a path or a URL, independently of the working directory. The hash of
// "" is "".
func locationDigest(path string) string {
	if path == "" {
		return ""
	}
	if absolute, err := filepath.Abs(path); err == nil && !remote.Is(path) {
		path = absolute
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(path)))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
