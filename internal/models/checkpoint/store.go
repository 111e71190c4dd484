package checkpoint

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Entry describes a checkpoint file or a model file.
type Entry struct {
	Path   string
	Cursor Cursor // Cursor is the epoch and step of a checkpoint. It is zero for a model.
	// SHA256 is the hex digest of the file. List leaves it empty, because it does not
	// read the files.
	SHA256 string
	Bytes  int64
}

// Skipped describes a checkpoint file that [Latest] could not load, and why.
type Skipped struct {
	Path   string
	Reason error
}

const extension = ".safetensors"

// Save writes the state to a checkpoint in <dir>/<job>/ and returns once the file is durable. It replaces any existing
// checkpoint for the same epoch and step. After an error, such as a full disk, earlier checkpoints are unchanged and no
// partial file remains.
func Save(dir, job string, s *State) (Entry, error) {
	return SaveLive(dir, job, s, func() {})
}

// SaveLive is like [Save], but lets training resume before the save has finished. It calls written as soon as it has
// read all tensors, and the caller may modify them from then on. The file is hashed and synced afterwards. If writing
// fails, written is not called.
func SaveLive(dir, job string, s *State, written func()) (Entry, error) {
	return save(dir, job, s, func(w io.Writer) io.Writer { return w }, written)
}

// save implements SaveLive. Its extra argument, through, wraps the file's writer, so that tests can inject write
// errors.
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
		e.SHA256, e.Bytes, err = snapshot(through(w), e.Path+atomicfile.TempSuffix, s, written)
		if err == nil && s.Sealed != nil {
			s.Sealed()
		}
		return err
	})
	if err != nil {
		return Entry{}, fmt.Errorf("checkpoint of %s at %v: %w", job, s.Cursor, err)
	}
	return e, nil
}

// makeDir creates a job's directory (home) inside the checkpoint directory (dir), if it does not exist yet. It then
// syncs dir, so that the new entry is durable.
func makeDir(dir, home string) error {
	if _, err := os.Stat(home); err == nil {
		return nil
	}
	if err := os.MkdirAll(home, 0o755); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// removePartial removes the incomplete checkpoint files that a crash has left behind. It ignores errors, because such
// files are never read.
func removePartial(home string) {
	files, _ := filepath.Glob(filepath.Join(home, "*"+atomicfile.TempSuffix))
	for _, f := range files {
		os.Remove(f)
	}
}

// checkJob rejects job names that are not a single path element, because they could escape from the checkpoint
// directory.
func checkJob(job string) error {
	if job == "" || job == "." || job == ".." || strings.ContainsAny(job, `/\:`) || strings.ContainsRune(job, 0) {
		return fmt.Errorf("checkpoint: %q is not a valid job name", job)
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

// List returns the checkpoints of a job, newest first. It goes by file names alone and does not verify the contents. If
// the job has no directory, the list is empty.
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
			continue // The file is not a checkpoint, or was removed after the directory was read.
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

// Load reads a checkpoint file. If the file is damaged or incomplete, the error wraps ErrCorrupt.
func Load(path string) (*State, error) { return LoadWith(path, Decode) }

// LoadWith is like [Load], but reads the file with the given decoder.
func LoadWith(path string, decode Decoder) (*State, error) {
	f, err := atomicfile.Open(path)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	defer f.Close() // The file is only read, so an error from Close can be ignored.
	s, err := decode(bufio.NewReaderSize(f, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return s, nil
}

// Latest loads the newest intact checkpoint of a job. It also returns the newer files that it had to skip because they
// could not be loaded. The state is nil if the job has no intact checkpoint.
func Latest(dir, job string) (*State, Entry, []Skipped, error) { return LatestWith(dir, job, Decode) }

// LatestWith is like [Latest], but reads the files with the given decoder.
func LatestWith(dir, job string, decode Decoder) (*State, Entry, []Skipped, error) {
	entries, err := List(dir, job)
	if err != nil {
		return nil, Entry{}, nil, err
	}
	var skipped []Skipped
	for _, e := range entries {
		s, err := LoadWith(e.Path, decode)
		if err == nil && s.Cursor != e.Cursor {
			err = fmt.Errorf("checkpoint %s: %w: its content is from %v, which does not match its file name", e.Path, ErrCorrupt, s.Cursor)
		}
		if err == nil {
			return s, e, skipped, nil
		}
		skipped = append(skipped, Skipped{Path: e.Path, Reason: err})
	}
	return nil, Entry{}, skipped, nil
}

// Prune removes a job's old checkpoints. It keeps the newest keep checkpoints, and always at least one. Call it after a
// successful Save, when the newest checkpoint is known to be complete.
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
