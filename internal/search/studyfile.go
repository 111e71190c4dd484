package search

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

// studyFile is the stored form of a study. JSON names may be added, but never changed.
type studyFile struct {
	Version int    `json:"version"`
	ID      string `json:"id,omitempty"`
	Search  string `json:"search"` // the hash that identifies the search; see Study.key
	Origin
	// Data holds the digest of each data file. It is nil in study files from builds that did not record digests.
	Data     map[string]string `json:"data,omitempty"`
	Baseline Trial             `json:"baseline,omitzero"`
	Trials   []Trial           `json:"trials"`
}

// Origin records how a search began, so that a later release can add trials that are comparable with the earlier ones.
type Origin struct {
	// Release is the release that began the search. It is 0 in files of releases up to 0.7.
	Release defaults.Version `json:"defaults,omitempty"`
	// Validated is true if the trials have a validation set. It is false in files of releases up to 0.11.
	Validated bool `json:"validated,omitempty"`
	// Asked is a digest of the job as the user wrote it, and Resolved is the resolved job of the baseline. Both are empty
	// in files of releases up to 0.12.
	Asked    string `json:"asked,omitempty"`
	Resolved string `json:"resolved,omitempty"`
	// Digest tells apart the searches that start from one job file. It is empty in files of releases up to 0.12.
	Digest string `json:"digest,omitempty"`
}

// ErrOther means that the study file belongs to a different search. The user must choose another file, or remove this
// one.
var ErrOther = errors.New("belongs to another search")

// key returns a hash of everything that the trials depend on, except the data. The number of trials is excluded, so
// that a search can be extended. Stored studies depend on the exact text that is hashed, and therefore on the fields of
// Search.
func (s *Study) key(parallel int) string {
	search := *s.Search
	if search.Method != "grid" {
		search.Trials = 0
	}
	h := sha256.Sum256(fmt.Appendf(nil, "%+v %d %d\n%s", search, s.Epochs, parallel, s.Job))
	return hex.EncodeToString(h[:])
}

// maxStoredParallel limits the search for the Study.Parallel setting of a stored study. The study file has that setting
// only as part of a hash, so Study.matches recovers it by trying every value up to this limit.
const maxStoredParallel = 1024

// matches reports whether the hash that identifies a stored study (see Study.key) belongs to this study. The hash
// covers the Parallel setting. If Parallel is 0, matches searches for the value that gives the stored hash, and adopts
// that value.
func (s *Study) matches(key string) bool {
	for n := 1; s.Parallel == 0 && s.storedParallel == 0 && n <= maxStoredParallel; n++ {
		if s.key(n) == key {
			s.storedParallel = n
		}
	}
	return s.key(s.parallel()) == key
}

// load hashes the data and reads the stored trials, up to the first unfinished trial.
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
	err = json.Unmarshal(text, &f)
	if err == nil && s.KeepsStored && !s.matches(f.Search) && s.Search.hasSettings(f.Trials) {
		f.Search = s.key(s.parallel())
	}
	if err == nil && s.matches(f.Search) {
		err = f.check(len(s.Search.Fields))
	}
	if err != nil {
		return fmt.Errorf("%s is damaged; remove it to start the search over: %w", s.File, err)
	}
	if !slices.ContainsFunc(f.Trials, func(t Trial) bool { return t.Done && t.Error == "" }) {
		f.Trials = nil // No trial succeeded. Start over, because the cause may have been fixed.
	}
	if reason := s.mismatch(&f); reason != "" {
		if f.Trials == nil && f.Version == 1 { // Another JSON file has no trials either, but must not be replaced.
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

// mismatch explains why a study file belongs to a different study. It returns "" if the file belongs to this study.
func (s *Study) mismatch(f *studyFile) string {
	if f.Version != 1 || !s.matches(f.Search) {
		return "the job, its search fields or --parallel changed"
	}
	if changed := changedFiles(f.Data, s.data); f.Data != nil && changed != "" {
		return "the data changed (" + changed + ")"
	}
	return ""
}

// check returns an error unless every stored trial has a value for each of the given number of hyperparameters.
func (f *studyFile) check(fields int) error {
	for _, t := range f.Trials {
		if len(t.Places) != fields || len(t.Settings) != fields {
			return fmt.Errorf("trial %d does not have a value for each of the %d fields", t.Number+1, fields)
		}
	}
	return nil
}

// estimate reconstructs the result of a trial from an old build, which stored only the results of its epochs. With
// early stopping it is unknown which epoch's model was kept, so the best epoch is assumed. Do trains the trial again if
// it wins.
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

// changedFiles compares two maps from file names to digests, and lists the files whose digests differ.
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
	text, err := json.MarshalIndent(studyFile{Version: 1, ID: s.ID, Search: s.key(s.parallel()), Origin: s.Origin,
		Data: s.data, Baseline: s.report.Baseline, Trials: s.report.Trials}, "", " ")
	if err != nil {
		return err
	}
	return atomicfile.Write(s.File, atomicfile.Bytes(append(text, '\n')))
}

// hasSettings reports whether the search's fields give each of the trials its settings.
func (s *Search) hasSettings(trials []Trial) bool {
	for _, t := range trials {
		if len(t.Places) != len(s.Fields) || len(t.Settings) != len(s.Fields) {
			return false
		}
		for i, f := range s.Fields {
			if value, _ := f.at(t.Places[i]); t.Settings[i] != f.Path+"="+value {
				return false
			}
		}
	}
	return true
}

// Begun returns how the search in a study file began, and its trials. It returns false if the file has no successful
// trial or cannot be read. Study.Do reports read errors.
func Begun(file string) (Origin, Report, bool) {
	var f studyFile
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &f) != nil || f.Version != 1 {
		return Origin{}, Report{}, false
	}
	succeeded := slices.ContainsFunc(f.Trials, func(t Trial) bool { return t.Done && t.Error == "" })
	return f.Origin, Report{Baseline: f.Baseline, Trials: f.Trials}, succeeded
}
