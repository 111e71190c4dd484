package jobfile

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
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
	if f.IsData() && !f.sets("name") {
		return autojob.JobName(f.Path)
	}
	return spec.Name
}

// Origin returns the paths or URLs of the training data and of the job file. When a model is saved under its default
// file name, they record what it was trained from. Either is "" if the job has no such file.
func (f *File) Origin(spec *job.Spec, root string) (data, jobFile string) {
	if f.IsData() && remote.Is(f.Path) {
		return f.Path, ""
	}
	if f.IsData() {
		return f.localPath(), ""
	}

	data = spec.Data.Train.Path
	if data != "" && !filepath.IsAbs(data) && !remote.Is(data) {
		data = filepath.Join(root, data)
	}
	if f.Content != nil {
		return data, ""
	}
	return data, f.Path
}
