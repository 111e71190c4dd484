package outfile

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/input/autojob"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
)

// DerivedModel is a model file that is named after its data. Different data can get the same name, as sales.2025.csv and
// sales.2026.csv do. Scripts rely on that name, so the model of the other data is moved aside instead.
//
// A model file records no paths, so that its hash does not depend on them. A small record in a folder of the user
// therefore remembers which data each such file is from.
type DerivedModel struct {
	Path    string // of the model file
	Data    string // the path or URL of the training data
	Records string // the folder of the records
}

// origin is the record of a model file.
type origin struct {
	Data string `json:"data"` // the digest of the data's location, because a URL may hold a secret
	Name string `json:"name"` // for the model file, if it is moved aside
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

	var old origin
	text, _ := os.ReadFile(m.record()) // the models of earlier releases have no record
	known := json.Unmarshal(text, &old) == nil && old.Size == info.Size() && old.Modified == info.ModTime().UnixNano()
	if known && old.Data == locationDigest(m.Data) || !known && !m.hasNamesake() {
		return nil
	}

	name, verb := strings.TrimSuffix(m.Path, ModelSuffix), "may be"
	if known {
		name, verb = filepath.Join(filepath.Dir(m.Path), old.Name), "is"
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
// home, so errors are ignored. MoveOtherAside then goes by the names of the files beside the data.
func (m DerivedModel) Remember() {
	info, err := os.Lstat(m.Path)
	if err != nil || m.Records == "" || os.MkdirAll(m.Records, 0o700) != nil {
		return
	}

	name := strings.TrimSuffix(filepath.Base(m.Data), filekind.Extension(m.Data))
	if name == "" || name[0] == '.' || strings.ContainsAny(name, "*?[") { // a pattern or a query makes no name
		name = strings.TrimSuffix(filepath.Base(m.Path), ModelSuffix)
	}
	text, _ := json.Marshal(origin{locationDigest(m.Data), name, info.Size(), info.ModTime().UnixNano()}) // it has only strings and numbers
	_ = atomicfile.WritePrivate(m.record(), text)
}

// hasNamesake reports whether another file of the same kind lies beside the data, and gives a model the same name.
func (m DerivedModel) hasNamesake() bool {
	own := filepath.Base(m.Data)
	entries, _ := os.ReadDir(filepath.Dir(m.Data)) // a URL has no folder
	return exists(m.Data) && slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return e.Name() != own && filepath.Ext(e.Name()) == filepath.Ext(own) && autojob.JobName(e.Name()) == autojob.JobName(own)
	})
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
