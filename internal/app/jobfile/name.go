package jobfile

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/input/autojob"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// jobName returns the name for a job that is derived from data. It never takes the name from a parent folder of an
// absolute path or a URL, because that folder may be named after a user, a host or a temporary directory.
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

// ModelName returns the default file name for the job's model, without the extension. It is not affected by
// NameByFolder.
func (f *File) ModelName(spec *job.Spec) string {
	if f.NamingData() != "" {
		return autojob.JobName(f.Path)
	}
	return spec.Name
}

// Origin returns the paths of the training data and of the job file. When a model is saved under its default file name,
// these paths record what it was trained from. The second path is "" if there is no job file. Both are "" if the user
// set the job's name on the command line.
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

// NamingData returns the path or URL of the data after which the model file is named. It returns "" if the name comes
// from a job file or an override instead.
func (f *File) NamingData() string {
	switch {
	case !f.IsData() || f.sets("name"):
		return ""
	case remote.Is(f.Path):
		return f.Path
	}
	return f.localPath()
}
