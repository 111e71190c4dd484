package jobfile

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/input/autojob"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// jobName returns the name of the job of a one-line command. The folders of an absolute path or a URL do not count,
// because they may name a user, a host or a temporary directory.
func (f *File) jobName() string {
	if !f.NameByFolder || filepath.IsAbs(f.Path) || remote.Is(f.Path) {
		return autojob.JobName(f.Path)
	}

	generic := []string{"data", "dataset", "datasets", "train", "training", autojob.Unnamed}
	for _, part := range slices.Backward(strings.Split(filepath.ToSlash(filepath.Clean(f.Path)), "/")) {
		if name := autojob.JobName(part); !slices.Contains(generic, name) {
			return name
		}
	}
	return autojob.JobName(f.Path)
}

// ModelName returns the default name of the model file of spec, without its extension. NameByFolder does not change it.
func (f *File) ModelName(spec *job.Spec) string {
	if f.NamingData() != "" {
		return autojob.JobName(f.Path)
	}
	return spec.Name
}

// Origin returns the training data of a model file with the default name, and the job file if there is one.
// Both are "" if the command line has named the job.
func (f *File) Origin(spec *job.Spec, root string) (data, jobFile string) {
	data = spec.Data.Train.Path
	if f.IsData() || f.sets("name") || f.Content != nil || data == "" {
		return f.NamingData(), ""
	}
	if !filepath.IsAbs(data) && !remote.Is(data) {
		data = filepath.Join(root, data)
	}
	return data, f.Path
}

// NamingData returns the path or URL of the data after which the model file is named, or "" if the user has named the job.
func (f *File) NamingData() string {
	switch {
	case !f.IsData() || f.sets("name"):
		return ""
	case remote.Is(f.Path):
		return f.Path
	}
	return f.localPath()
}
