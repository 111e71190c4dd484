package checkpoint

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Entry describes the file of a checkpoint or model.
type Entry struct {
	Path   string
	Cursor Cursor // zero for a model
	// SHA256 is the hex digest of the file. List leaves it empty, because it does not
	// read the files.
	SHA256 string
	Bytes  int64
}

// Skipped names a file that is not a complete checkpoint, and the reason.
type Skipped struct {
	Path   string
	Reason error
}

const extension = ".safetensors"

// Save writes the state to <dir>/<job>/ and returns when it is safe on disk. It replaces
// a checkpoint with the same cursor. After an error, such as a full disk, earlier
// checkpoints are unchanged and nothing of the new one remains.
func Save(dir, job string, s *State) (Entry, error) {
	return SaveLive(dir, job, s, func() {})
}

// SaveLive is Save for a state whose tensors are in use. It calls written when it has read all of them,
// before it has hashed and synced the file; they may change from then on. If writing fails, it does not call written.
func SaveLive(dir, job string, s *State, written func()) (Entry, error) {
	return save(dir, job, s, func(w io.Writer) io.Writer { return w }, written)
}

// save lets tests make writing fail.
func save(dir, job string, s *State, through func(io.Writer) io.Writer, written func()) (Entry, error) {
	if err := checkJob(job); err != nil {
		return Entry{}, err
	}
	home := filepath.Join(dir, job)
	if err := makeDir(dir, home); err != nil {
		return Entry{}, fmt.Errorf("checkpoint of %s: %w", job, err)
	}
	removePartial(home)
	e := Entry{Path: filepath.Join(home, fileName(s.Cursor)), Cursor: s.Cursor}
	err := atomicfile.Write(e.Path, func(w io.Writer) error {
		var err error
		if e.SHA256, e.Bytes, err = snapshot(through(w), e.Path+atomicfile.TempSuffix, s, written); err == nil && s.Sealed != nil {
			s.Sealed()
		}
		return err
	})
	if err != nil {
		return Entry{}, fmt.Errorf("checkpoint of %s at %v: %w", job, s.Cursor, err)
	}
	return e, nil
}

// makeDir makes the directory home inside dir and syncs its name to disk.
func makeDir(dir, home string) error {
	if _, err := os.Stat(home); err == nil {
		return nil
	}
	if err := os.MkdirAll(home, 0o755); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// removePartial removes the files that a crash left. Those that it cannot remove do no
// harm, because they are never read.
func removePartial(home string) {
	files, _ := filepath.Glob(filepath.Join(home, "*"+atomicfile.TempSuffix))
	for _, f := range files {
		os.Remove(f)
	}
}

// checkJob refuses names that would lead out of the directory.
func checkJob(job string) error {
	if job == "" || job == "." || job == ".." || strings.ContainsAny(job, `/\:`) || strings.ContainsRune(job, 0) {
		return fmt.Errorf("checkpoint: %q is not the name of a job", job)
	}
	return nil
}

func fileName(c Cursor) string {
	return fmt.Sprintf("%06d-%09d%s", c.Epoch, c.Step, extension)
}

func parseName(name string) (Cursor, bool) {
	var c Cursor
	base, ok := strings.CutSuffix(name, extension)
	if n, err := fmt.Sscanf(base, "%d-%d", &c.Epoch, &c.Step); !ok || n != 2 || err != nil || min(c.Epoch, c.Step) < 0 || fileName(c) != name {
		return Cursor{}, false
	}
	return c, true
}

// List returns the checkpoints of a job, newest first. It looks only at the names of
// files. A job without a directory has no checkpoints.
func List(dir, job string) ([]Entry, error) {
	if err := checkJob(job); err != nil {
		return nil, err
	}
	home := filepath.Join(dir, job)
	files, err := os.ReadDir(home)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("checkpoints of %s: %w", job, err)
	}
	var entries []Entry
	for _, f := range files {
		c, ok := parseName(f.Name())
		info, err := f.Info()
		if !ok || err != nil || !info.Mode().IsRegular() {
			continue // not a checkpoint, or removed since
		}
		entries = append(entries, Entry{Path: filepath.Join(home, f.Name()), Cursor: c, Bytes: info.Size()})
	}
	slices.SortFunc(entries, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(b.Cursor.Epoch, a.Cursor.Epoch), cmp.Compare(b.Cursor.Step, a.Cursor.Step))
	})
	return entries, nil
}

// Jobs returns the names of the jobs that have a directory in dir, sorted.
func Jobs(dir string) ([]string, error) {
	files, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("checkpoints: %w", err)
	}
	var jobs []string
	for _, f := range files {
		if f.IsDir() {
			jobs = append(jobs, f.Name())
		}
	}
	return jobs, nil
}

// Load reads a checkpoint. The error wraps ErrCorrupt if the file is not a complete one.
func Load(path string) (*State, error) { return LoadWith(path, Decode) }

// LoadWith is Load with another decoder.
func LoadWith(path string, decode Decoder) (*State, error) {
	f, err := atomicfile.Open(path)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	defer f.Close() // read only: nothing can be lost
	s, err := decode(bufio.NewReaderSize(f, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return s, nil
}

// Adopt moves a checkpoint that was copied from elsewhere to those of a job, after checking that it
// is complete.
func Adopt(dir, job, path string) (Entry, error) {
	if err := checkJob(job); err != nil {
		return Entry{}, err
	}
	f, err := atomicfile.Open(path)
	if err != nil {
		return Entry{}, fmt.Errorf("checkpoint: %w", err)
	}
	h := &hashWriter{w: io.Discard, hash: sha256.New()}
	s, err := Verify(io.TeeReader(bufio.NewReaderSize(f, 64<<10), h))
	if err = errors.Join(err, f.Close()); err != nil {
		return Entry{}, fmt.Errorf("checkpoint %s: %w", path, err)
	}
	home := filepath.Join(dir, job)
	e := Entry{Path: filepath.Join(home, fileName(s.Cursor)), Cursor: s.Cursor, SHA256: hex.EncodeToString(h.hash.Sum(nil)), Bytes: h.size}
	if err := errors.Join(makeDir(dir, home), atomicfile.Rename(path, e.Path), atomicfile.SyncDir(home)); err != nil {
		return Entry{}, fmt.Errorf("checkpoint of %s: %w", job, err)
	}
	return e, nil
}

// Latest returns the newest complete checkpoint of a job, and the newer files that it had
// to skip. The state is nil if there is none.
func Latest(dir, job string) (*State, Entry, []Skipped, error) { return LatestWith(dir, job, Decode) }

// LatestWith is Latest with another decoder.
func LatestWith(dir, job string, decode Decoder) (*State, Entry, []Skipped, error) {
	entries, err := List(dir, job)
	if err != nil {
		return nil, Entry{}, nil, err
	}
	var skipped []Skipped
	for _, e := range entries {
		s, err := LoadWith(e.Path, decode)
		if err == nil && s.Cursor != e.Cursor {
			err = fmt.Errorf("checkpoint %s: %w: its content is from %v", e.Path, ErrCorrupt, s.Cursor)
		}
		if err == nil {
			return s, e, skipped, nil
		}
		skipped = append(skipped, Skipped{Path: e.Path, Reason: err})
	}
	return nil, Entry{}, skipped, nil
}

// Prune removes all checkpoints of a job except the newest keep, at least one. Call it
// after Save, when the newest is known to be complete.
func Prune(dir, job string, keep int) error {
	entries, err := List(dir, job)
	if err != nil {
		return err
	}
	var errs []error
	for i := max(keep, 1); i < len(entries); i++ {
		if err := os.Remove(entries[i].Path); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, fmt.Errorf("checkpoint: %w", err))
		}
	}
	return errors.Join(errs...)
}
