package tune

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// studyFile is the stored form of a study. Names may be added, never changed.
type studyFile struct {
	Version int    `json:"version"`
	ID      string `json:"id,omitempty"`
	Search  string `json:"search"` // Study.key
	// Defaults is Study.Defaults; 0 up to release 0.7.
	Defaults defaults.Version `json:"defaults,omitempty"`
	// Data holds Study.Digests; nil in files of builds that did not record them.
	Data     map[string]string `json:"data,omitempty"`
	Baseline Trial             `json:"baseline,omitzero"`
	Trials   []Trial           `json:"trials"`
}

// ErrOther means that the file stores another search: the user must name another file, or
// remove it.
var ErrOther = errors.New("belongs to another search")

// key hashes what the trials depend on, apart from the data. It leaves out their number, which may
// grow. Stored studies depend on the text that is hashed, and so on the fields of Search.
func (s *Study) key(parallel int) string {
	search := *s.Search
	if search.Method != "grid" {
		search.Trials = 0
	}
	h := sha256.Sum256(fmt.Appendf(nil, "%+v %d %d\n%s", search, s.Epochs, parallel, s.Job))
	return hex.EncodeToString(h[:])
}

// maxStoredParallel bounds the values of Parallel that matches tries.
const maxStoredParallel = 1024

// matches reports whether a stored key is that of this study. If Parallel is 0, the study adopts
// the value that the key was made with.
func (s *Study) matches(key string) bool {
	for n := 1; s.Parallel == 0 && s.storedParallel == 0 && n <= maxStoredParallel; n++ {
		if s.key(n) == key {
			s.storedParallel = n
		}
	}
	return s.key(s.parallel()) == key
}

// load hashes the data and reads the stored trials, up to the first that was not done.
func (s *Study) load(ctx context.Context) (err error) {
	s.report, s.storedParallel = Report{}, 0
	if s.Digests != nil {
		if s.data, err = s.Digests(ctx); err != nil {
			return err
		}
	}
	if s.File == "" {
		return nil
	}
	text, err := os.ReadFile(s.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var f studyFile
	if err = json.Unmarshal(text, &f); err == nil && s.matches(f.Search) {
		err = f.check(len(s.Search.Fields))
	}
	if err != nil {
		return fmt.Errorf("%s is damaged; remove it to start the search over: %w", s.File, err)
	}
	if !slices.ContainsFunc(f.Trials, func(t Trial) bool { return t.Done && t.Error == "" }) {
		f.Trials = nil // the cause of the failures may have been fixed
	}
	if reason := s.mismatch(&f); reason != "" {
		if f.Trials == nil {
			return nil
		}
		return fmt.Errorf("%s %w: %s; remove the file, or name another with --study", s.File, ErrOther, reason)
	}
	s.ID, s.report.Baseline = cmp.Or(f.ID, s.ID), f.Baseline
	for _, t := range f.Trials {
		if !t.Done || t.Number != len(s.report.Trials) {
			break
		}
		if t.Edition == 0 {
			t.Result = s.estimate(&t)
		}
		s.report.Trials = append(s.report.Trials, t)
	}
	return nil
}

// mismatch says why f stores another study; "" if it stores this one.
func (s *Study) mismatch(f *studyFile) string {
	if f.Version != 1 || !s.matches(f.Search) {
		return "the job, its fields or --parallel changed"
	}
	if changed := changedFiles(f.Data, s.data); f.Data != nil && changed != "" {
		return "the data changed (" + changed + ")"
	}
	return ""
}

// check returns an error if a trial does not fit a search with this number of fields.
func (f *studyFile) check(fields int) error {
	for _, t := range f.Trials {
		if len(t.Places) != fields || len(t.Settings) != fields {
			return fmt.Errorf("trial %d does not have a value for each of the %d fields", t.Number+1, fields)
		}
	}
	return nil
}

// estimate returns the result of a trial whose build stored only its epochs. With early stopping
// the model's epoch is unknown, so it takes the best; Do trains the trial again if it wins.
func (s *Study) estimate(t *Trial) jobjson.Number {
	epochs := len(t.Results)
	if t.Stopped > 0 {
		epochs = min(epochs, t.Stopped)
	}
	switch {
	case epochs == 0 || t.Error != "":
		return jobjson.Number(math.NaN())
	case s.EarlyStop:
		return finite(t.bestOf(epochs))
	}
	return t.Results[epochs-1]
}

// checkData returns an error if the results of a training must be discarded: ctx has ended, or the
// data changed since the study began.
func (s *Study) checkData(ctx context.Context) error {
	if ctx.Err() != nil || s.Digests == nil {
		return context.Cause(ctx)
	}
	now, err := s.Digests(ctx)
	if changed := changedFiles(s.data, now); err == nil && changed != "" {
		return fmt.Errorf("the data changed during the search (%s); restore them to resume it, or start a new search", changed)
	}
	return err
}

// changedFiles lists the names whose digests differ.
func changedFiles(old, now map[string]string) string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(now))
	names = slices.DeleteFunc(names, func(name string) bool { return old[name] == now[name] })
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// saveLocked writes the study to its file.
func (s *Study) saveLocked() error {
	if s.File == "" {
		return nil
	}
	text, err := json.MarshalIndent(studyFile{Version: 1, ID: s.ID, Search: s.key(s.parallel()), Defaults: s.Defaults, Data: s.data, Baseline: s.report.Baseline, Trials: s.report.Trials}, "", " ")
	if err != nil {
		return err
	}
	return atomicfile.Write(s.File, atomicfile.Bytes(append(text, '\n')))
}

// Beginning says how a stored search began.
type Beginning struct {
	// Defaults is 0 if the file does not name them.
	Defaults defaults.Version
	// Edition is the oldest among its results.
	Edition uint32
}

// Begun returns the beginning of a study file, or false if that has no result. Study.Do reports a file that cannot be read.
func Begun(file string) (b Beginning, ok bool) {
	var f studyFile
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &f) != nil {
		return b, false
	}
	for _, t := range f.Trials {
		if t.Done && t.Error == "" && (!ok || t.Edition < b.Edition) {
			b, ok = Beginning{f.Defaults, t.Edition}, true
		}
	}
	return b, ok
}
