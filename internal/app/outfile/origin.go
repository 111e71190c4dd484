package outfile

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// DerivedModel is a model file whose default name is derived from its training data. Different data can lead to the
// same name, as sales.2025.csv and sales.2026.csv do. Scripts rely on that name, so instead of choosing another, the
// existing model of the other data is moved aside.
//
// A model file stores no paths, so that its hash does not depend on them. A small record in the user's ~/.lockstep
// therefore remembers which data each such file was trained on.
//
// Job files have the same problem, because `lockstep init` names a job after its data. A job file always replaces its
// own model, even if it now reads other data.
type DerivedModel struct {
	Path    string // path of the model file
	Data    string // the path or URL of the training data
	Job     string // path of the job file, or "" if the job was derived from data
	Records string // Records is the directory of the small files that remember which data each model file was trained on.
	// Train describes the new training split. It is nil if this process has not read the data, as for a job on a cluster.
	Train *shard.Manifest
}

// origin records which data and job file a model file was trained from.
type origin struct {
	// Model is the absolute path of the model file. The record is deleted once that file is gone.
	Model string `json:"model"`
	// Data is the digest of the data's location. The location itself is not stored, because a URL may hold a secret.
	Data string `json:"data"`
	Job  string `json:"job,omitempty"` // the digest of the job file's location
	Name string `json:"name"`          // Name is the file name, without extension, that the model gets if it is moved aside.
	// Size and Modified are the model file's size and modification time. They reveal whether the file was replaced
	// after this record was written.
	Size     int64 `json:"size"`
	Modified int64 `json:"modified"`
}

// MoveOtherAside renames the existing model file if it was trained on different data, so that the new model does not
// overwrite it. It logs the new name.
func (m DerivedModel) MoveOtherAside(log io.Writer) error {
	info, err := os.Lstat(m.Path)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}

	old := readOrigin(m.record())
	// A record is valid only if the model file has not been replaced since the record was written.
	hasRecord := old.Size == info.Size() && old.Modified == info.ModTime().UnixNano()
	name, verb := strings.TrimSuffix(m.Path, ModelSuffix), "may be"
	if hasRecord {
		if old.Data == locationDigest(m.Data) || m.Job != "" && old.Job == m.jobDigest() || m.hasSameTrainingData() {
			return nil
		}
		name, verb = filepath.Join(filepath.Dir(m.Path), old.Name), "is"
	} else if m.Job != "" || m.hasSameTrainingData() {
		// Nothing records the old model's origin if an earlier release wrote it, or if its folder was renamed. In that
		// case the old model is overwritten if the new one comes from a job file, or if both were trained on the same
		// data.
		return nil
	}

	aside := name + ModelSuffix
	// A job name cannot contain a dot, so the numbered name never collides with the default name of a later model.
	for n := 1; exists(aside); n++ {
		aside = fmt.Sprintf("%s.%d%s", name, n, ModelSuffix)
	}
	if err := atomicfile.Rename(m.Path, aside); err != nil {
		return fmt.Errorf("move the model of other data aside: %w", err)
	}
	fmt.Fprintf(log, "lockstep: %s %s the model of another data file, so it was moved to %s; --out chooses another name\n", m.Path, verb, aside)
	return nil
}

// Remember records which data the newly written model file was trained on. It ignores errors, because training must
// also work without a writable home directory. Without a record, MoveOtherAside compares the digests of the training
// data instead.
func (m DerivedModel) Remember() {
	info, err := os.Lstat(m.Path)
	if err != nil || m.Records == "" || os.MkdirAll(m.Records, 0o700) != nil {
		return
	}
	m.pruneRecords()

	name := strings.TrimSuffix(filepath.Base(m.Data), filekind.Extension(m.Data))
	if name == "" || name[0] == '.' || strings.ContainsAny(name, "*?[") {
		// A glob pattern or a URL query gives no usable name, so use the model's current name.
		name = strings.TrimSuffix(filepath.Base(m.Path), ModelSuffix)
	}
	model, _ := filepath.Abs(m.Path) // Ignore the error: the absolute path is only needed for pruning old records.

	// Marshal cannot fail on strings and numbers.
	text, _ := json.Marshal(origin{model, locationDigest(m.Data), m.jobDigest(), name, info.Size(), info.ModTime().UnixNano()})
	_ = atomicfile.WritePrivate(m.record(), text)
}

// pruneRecords deletes the saved origins of model files that no longer exist, so that their folder does not grow
// without bound.
func (m DerivedModel) pruneRecords() {
	entries, _ := os.ReadDir(m.Records) // Ignore the error: the next training run prunes again.
	for _, e := range entries {
		record := filepath.Join(m.Records, e.Name())
		if model := readOrigin(record).Model; model != "" && !exists(model) {
			_ = os.Remove(record)
		}
	}
}

// readOrigin reads the file that records which data a model was trained on. It returns the zero value if that file is
// missing or damaged.
func readOrigin(record string) (o origin) {
	text, _ := os.ReadFile(record)
	if json.Unmarshal(text, &o) != nil {
		return origin{}
	}
	return o
}

// hasSameTrainingData reports whether the existing model file stores the digest of the new training split.
//
// That digest covers the encoded records, which are the same for two tables that differ only in a unit or in the names
// of their categories. The encodings must therefore agree as well.
func (m DerivedModel) hasSameTrainingData() bool {
	old, err := startmodel.Read(&job.Spec{Start: job.Start{Weights: m.Path}}, ".")
	if err != nil || m.Train == nil || old.Splits[shard.Train].SHA256 != startmodel.Digest(m.Train) {
		return false
	}

	encoding := func(f shard.Fit) string {
		// Marshal cannot fail, because every model file stores these values as JSON.
		text, _ := json.Marshal(shard.Fit{Columns: f.Columns, Target: f.Target, Classes: f.Classes})
		return string(text)
	}
	return encoding(old.Data.Fit) == encoding(m.Train.Fit)
}

func (m DerivedModel) jobDigest() string {
	if m.Job == "" {
		return ""
	}
	return locationDigest(m.Job)
}

func (m DerivedModel) record() string { return filepath.Join(m.Records, locationDigest(m.Path)) }

// locationDigest returns a hash that identifies a path or a URL, independently of the working directory.
func locationDigest(path string) string {
	if absolute, err := filepath.Abs(path); err == nil && !remote.Is(path) {
		path = absolute
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(path)))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
