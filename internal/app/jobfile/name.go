package jobfile

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

var notInName = regexp.MustCompile(`[^a-z0-9_-]+`)

// unnamed stands for a file name without letters or digits, such as *.csv.
const unnamed = "model"

// nameOfData turns the name of a file or folder into a valid name of a job.
func nameOfData(path string) string {
	name, _, _ := strings.Cut(unicode15.ToLower(filepath.Base(path)), ".")
	name = strings.Trim(notInName.ReplaceAllString(name, "-"), "-_")
	return cmp.Or(name[:min(len(name), 63)], unnamed)
}

// jobName returns the name of the job of a one-line command. The folders of an absolute path or a URL do not count,
// because they may name a user, a host or a temporary directory.
func (f *File) jobName() string {
	if !f.NameByFolder || filepath.IsAbs(f.Path) || remote.Is(f.Path) {
		return nameOfData(f.Path)
	}

	generic := []string{"data", "dataset", "datasets", "train", "training", unnamed}
	for _, part := range slices.Backward(strings.Split(filepath.ToSlash(filepath.Clean(f.Path)), "/")) {
		if name := nameOfData(part); !slices.Contains(generic, name) {
			return name
		}
	}
	return nameOfData(f.Path)
}

// ModelName returns the default name of the model file of spec, without its extension. NameByFolder does not change it.
func (f *File) ModelName(spec *job.Spec) string {
	if f.IsData() && !f.sets("name") {
		return nameOfData(f.Path)
	}
	return spec.Name
}
