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

// DerivedModel is a model file that is named after its data. Different data can get the same name, as sales.2025.csv and
// sales.2026.csv do. Scripts rely on that name, so the model of the other data is moved aside instead.
//
// A model file records no paths, so that its hash does not depend on them. A small record in a folder of the user
// therefore remembers which data each such file is from.
//
// Job files have the same problem, because init names a job after its data. A job file always replaces its own model,
// even if it now reads other data.
type DerivedModel struct {
	Path    string // of the model file
	Data    string // the path or URL of the training data
	Job     string // the path of the job file, or "" for a one-line command
	Records string // the folder of the records
	// Train describes the new training split. It is nil if this process has not read the data, as for a job on a cluster.
	Train *shard.Manifest
}

// origin is the record of a model file.
type origin struct {
	Model string `json:"model"`         // the absolute path of the model file, so that the record can be deleted when the file is gone
	Data  string `json:"data"`          // the digest of the data's location, because a URL may hold a secret
	Job   string `json:"job,omitempty"` // the digest of the job file's location
	Name  string `json:"name"`          // for the model file, if it is moved aside
	// Size and Modified show whether the file has been replaced since.
	Size     int64 `json:"size"`
	Modified int64 `json:"modified"`
}

// MoveOtherAside renames the existing model file if it is from other data, and reports that to log.
func (m DerivedModel) MoveOtherAside(log io.Writer) error {
	info, err := os.Lstat(m.Path)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}

	old := readOrigin(m.record())
	hasRecord := old.Size == info.Size() && old.Modified == info.ModTime().UnixNano()
	name, verb := strings.TrimSuffix(m.Path, ModelSuffix), "may be"
	if hasRecord {
		if old.Data == locationDigest(m.Data) || m.Job != "" && old.Job == m.jobDigest() || m.hasSameTrainingData() {
			return nil
		}
		name, verb = filepath.Join(filepath.Dir(m.Path), old.Name), "is"
	} else if m.Job != "" || m.hasSameTrainingData() { // there is no record after an earlier release, or after the folder was renamed
		return nil
	}

	aside := name + ModelSuffix
	for n := 1; exists(aside); n++ { // no job's name has a dot, so no later model gets this name by default
		aside = fmt.Sprintf("%s.%d%s", name, n, ModelSuffix)
	}
	if err := atomicfile.Rename(m.Path, aside); err != nil {
		return fmt.Errorf("move the model of other data aside: %w", err)
	}
	fmt.Fprintf(log, "lockstep: %s %s the model of another data file, so it was moved to %s; --out chooses another name\n", m.Path, verb, aside)
	return nil
}

// Remember records the data of the model file that was just written. Training also works without a writable
// home, so errors are ignored. MoveOtherAside then compares the digests of the training data.
func (m DerivedModel) Remember() {
	info, err := os.Lstat(m.Path)
	if err != nil || m.Records == "" || os.MkdirAll(m.Records, 0o700) != nil {
		return
	}
	m.pruneRecords()

	name := strings.TrimSuffix(filepath.Base(m.Data), filekind.Extension(m.Data))
	if name == "" || name[0] == '.' || strings.ContainsAny(name, "*?[") { // a pattern or a query makes no name
		name = strings.TrimSuffix(filepath.Base(m.Path), ModelSuffix)
	}
	model, _ := filepath.Abs(m.Path) // it is only needed for pruning

	text, _ := json.Marshal(origin{model, locationDigest(m.Data), m.jobDigest(), name, info.Size(), info.ModTime().UnixNano()}) // it has only strings and numbers
	_ = atomicfile.WritePrivate(m.record(), text)
}

// pruneRecords deletes the records whose model file no longer exists, so that the folder does not grow without bound.
func (m DerivedModel) pruneRecords() {
	entries, _ := os.ReadDir(m.Records) // the next training tries again
	for _, e := range entries {
		record := filepath.Join(m.Records, e.Name())
		if model := readOrigin(record).Model; model != "" && !exists(model) {
			_ = os.Remove(record)
		}
	}
}

// readOrigin returns the zero value if the record is absent or damaged.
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
		text, _ := json.Marshal(shard.Fit{Columns: f.Columns, Target: f.Target, Classes: f.Classes}) // every model file stores a fit as JSON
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

// locationDigest identifies a path or a URL, whatever the working directory.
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
