package runs

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// Store is a folder of runs.
type Store struct {
	Dir string
	// Recording, if not nil, reports whether a run is being recorded. A process that is the only one to record in Dir
	// sets it. Runs then need no lock files, which would each take a file descriptor for as long as their job is queued.
	Recording func(id string) bool
}

// DefaultDir returns the folder for the runs of this user.
func DefaultDir() (string, error) {
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("cannot determine the default folder for recorded runs: %w; name a folder with --runs", err)
	}
	switch runtime.GOOS {
	case "darwin":
		home = filepath.Join(home, "Library", "Application Support")
	case "windows":
		home = cmp.Or(os.Getenv("LocalAppData"), home)
	default:
		home = cmp.Or(os.Getenv("XDG_DATA_HOME"), filepath.Join(home, ".local", "share"))
	}
	return filepath.Join(home, "lockstep", "runs"), nil
}

// Read returns the runs with the given IDs, without their epochs. It omits the runs that no longer exist.
func (s Store) Read(ids []string) []*Run {
	all := make([]*Run, len(ids))
	parallel(len(ids), func(i int) { all[i], _ = s.read(ids[i]) })
	return slices.DeleteFunc(all, func(r *Run) bool { return r == nil })
}

// file returns the path of one of a run's files. If the ID is not a plain folder name, the path is made invalid, so
// that it cannot escape from the store.
func (s Store) file(id, name string) string {
	if id != filepath.Base(id) || id == "." || id == ".." {
		id = "\x00"
	}
	return filepath.Join(s.Dir, id, name)
}

func (s Store) read(id string) (*Run, error) {
	text, err := os.ReadFile(s.file(id, runFile))
	if err != nil {
		return nil, err
	}
	r := &Run{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("run %s: %s: %w", id, runFile, err)
	}
	r.ID = id // The folder may have been renamed.
	return s.markIfAbandoned(r), nil
}

// Open returns a run with its epochs. The ID may be shortened to a unique prefix.
func (s Store) Open(id string) (*Run, error) {
	id, err := s.Find(id)
	if err != nil {
		return nil, err
	}
	return s.open(id)
}

// open returns the run of exactly this name, with its epochs.
func (s Store) open(id string) (*Run, error) {
	r, err := s.read(id)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(s.file(id, epochsFile))
	if err != nil {
		return nil, fmt.Errorf("run %s: %w", id, err)
	}
	if err := json.Unmarshal(text, &r.Job.History); err != nil {
		return nil, fmt.Errorf("run %s: %s: %w", id, epochsFile, err)
	}
	return r, nil
}

// begun returns when the job of a run was submitted.
func begun(r *Run) time.Time {
	if r.Job.SubmittedAt == nil {
		return r.UpdatedAt
	}
	return *r.Job.SubmittedAt
}

// Find returns the full ID of a run, given the ID or a unique prefix of it.
func (s Store) Find(id string) (string, error) {
	entries, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("cannot list the recorded runs: %w", err)
	}
	var names, begin []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), indexPrefix) {
			continue
		}
		names = append(names, e.Name())
		if e.Name() == id {
			return id, nil
		}
		if id != "" && strings.HasPrefix(e.Name(), id) {
			begin = append(begin, e.Name())
		}
	}
	switch {
	case len(begin) == 1:
		return begin[0], nil
	case len(begin) > 1:
		return "", fmt.Errorf("%d runs begin with %q, so give more of the name: %s", len(begin), id, strings.Join(begin[:min(len(begin), 5)], ", "))
	}
	return "", fmt.Errorf("no run %q in %s%s", id, s.Dir, suggest.DidYouMean(id, names))
}

// Job returns the job file of a run, with its overrides applied.
func (s Store) Job(id string) ([]byte, error) {
	return os.ReadFile(s.file(id, jobFile))
}

// Description returns the stored description of a run's network and data, and the error analysis of its model. Each is
// nil if it is missing, as in the runs of earlier releases.
func (s Store) Description(id string) (about, examination json.RawMessage) {
	read := func(name string) json.RawMessage {
		text, err := os.ReadFile(s.file(id, name))
		if err != nil || !json.Valid(text) {
			return nil
		}
		return text
	}
	return read(aboutFile), read(examFile)
}

// SetExamination stores the error analysis of a finished run's model.
func (s Store) SetExamination(id string, text []byte) error {
	return replace(s.file(id, examFile), text)
}

// Has reports whether the run with the given ID exists and was recorded until its job ended.
func (s Store) Has(id string) bool {
	r, err := s.read(id)
	return err == nil && r.Ended() && r.Job.State != interrupted
}

// Delete removes a run, together with the earlier runs that it continues.
func (s Store) Delete(id string) error {
	r, err := s.read(id)
	if err != nil {
		return fmt.Errorf("delete run %s: %w", id, err)
	}

	err = os.RemoveAll(s.file(id, ""))
	if earlier, unread := s.read(r.Follows.Run); err == nil && unread == nil && earlier.ContinuedIn == id {
		return s.Delete(earlier.ID)
	}
	return err
}

// Table opens the steps.csv file of a run. The caller must close it.
func (s Store) Table(id string) (*os.File, error) {
	f, err := atomicfile.Open(s.file(id, stepsFile))
	if err != nil {
		return nil, fmt.Errorf("run %s: %w", id, err)
	}
	return f, nil
}

// Steps returns the steps of a run.
func (s Store) Steps(id string) ([]jobjson.Point, error) {
	f, err := s.Table(id)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	rows, err := csv.NewReader(f).ReadAll()
	if err != nil || len(rows) == 0 {
		return nil, fmt.Errorf("run %s: %s: %w", id, stepsFile, cmp.Or(err, fs.ErrInvalid))
	}
	points := make([]jobjson.Point, len(rows)-1)
	for i, row := range rows[1:] {
		if points[i], err = parseStep(rows[0], row); err != nil {
			return nil, fmt.Errorf("run %s: %s: line %d: %w", id, stepsFile, i+2, err)
		}
	}
	return points, nil
}

// parseStep parses one row of a steps.csv file, given the column names from its header.
func parseStep(names, row []string) (p jobjson.Point, err error) {
	p.Metrics = jobjson.Metrics{}
	for i, name := range names {
		v, wrong := strconv.ParseFloat(row[i], 64)
		err = errors.Join(err, wrong)
		switch name {
		case "global_step":
			p.GlobalStep = int64(v)
		case "epoch":
			p.Epoch = int32(v)
		case "step":
			p.Step = int64(v)
		case "learning_rate":
			p.LearningRate = jobjson.Number(v)
		case "gradient_norm":
			p.GradientNorm = jobjson.Number(v)
		case "records_per_second":
			p.RecordsPerSecond = jobjson.Number(v)
		case "loss":
			p.Loss = jobjson.Number(v)
		default:
			p.Metrics[name] = jobjson.Number(v)
		}
	}
	return p, err
}
