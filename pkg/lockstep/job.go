package lockstep

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Job says what to train. docs/job-spec.md describes job files.
type Job struct {
	// File is a job file, a folder with one subfolder of images per class, or a table. For a table,
	// Target names the column to predict. The job for images or a table is chosen from the data.
	File, Target string
	// Text is the content of a job file, such as job.Spec.Canonical returns. If it is set, File is not read.
	Text string
	// Model and Loss, if they are set, replace those fields of the job.
	Model []nn.Node
	Loss  nn.Node
	// Set replaces further fields, as --set does: "optimizer.adam.lr=0.01".
	Set []string
	// DataRoot is the directory or URL for relative data paths. The default is the directory of a
	// job file, and otherwise the working directory.
	DataRoot string
}

// file returns the job as the commands hold it.
func (j Job) file(on runner.Target) jobfile.File {
	f := jobfile.File{Reader: on.Reader, Log: on.Log, Path: j.File, DataRoot: j.DataRoot, Auto: &jobfile.Auto{Target: j.Target}}
	if j.Text != "" || j.File == "" {
		f.Path, f.Content = cmp.Or(j.File, "Job.Text"), []byte(j.Text)
	}
	if j.Model != nil {
		f.Overrides = append(f.Overrides, job.Setting{Path: "model", Value: j.Model}.Override())
	}
	if j.Loss.Kind != "" {
		f.Overrides = append(f.Overrides, job.Setting{Path: "loss", Value: j.Loss}.Override())
	}
	f.Overrides = slices.Concat(f.Overrides, j.Set)
	return f
}
