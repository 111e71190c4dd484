package lockstep

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"gonum.org/v1/gonum/mat"

	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Job says what to train. docs/reference/job-spec.md describes job files.
type Job struct {
	// File is a job file, a folder with one subfolder of images per class, or a table. For a table,
	// Target names the column to predict. The job for images or a table is chosen from the data.
	File, Target string
	// Anomalies trains a model that finds unusual rows of a table, without a Target.
	Anomalies bool
	// Pretrained is the model to fine-tune on the texts, images or chats of File, as with --model: hf://owner/name, or a folder.
	Pretrained string
	// Text is the content of a job file, such as job.Spec.Canonical returns. If it is set, File is not read.
	Text string
	// Model and Loss, if they are set, replace those fields of the job. Model needs a job file or Text.
	Model []nn.Node
	Loss  nn.Node
	// Set replaces further fields, as --set does: "optimizer.adam.lr=0.01".
	Set []string
	// DataRoot is the directory or URL for relative data paths. The default is the directory of a
	// job file, and otherwise the working directory.
	DataRoot string
	// Train and Test, if they are set, are the data in format arrays: a row for each record, and the names that data.inputs
	// and data.target use. A matrix of one column has one number or class for each record. They replace DataRoot.
	Train, Test map[string]mat.Matrix
}

// file returns the job as the commands hold it.
func (j Job) file(on runner.Target) jobfile.File {
	f := jobfile.File{Reader: on.Reader, Log: on.Log, Path: j.File, DataRoot: j.DataRoot, Auto: &jobfile.Auto{Target: j.Target, Anomalies: j.Anomalies, Model: j.Pretrained}}
	if j.Text != "" || j.File == "" {
		f.Path, f.Content = cmp.Or(j.File, "Job.Text"), []byte(j.Text)
	}
	if j.Model != nil {
		f.Overrides = append(f.Overrides, override("model", j.Model))
	}
	if j.Loss.Kind != "" {
		f.Overrides = append(f.Overrides, override("loss", j.Loss))
	}
	f.Overrides = slices.Concat(f.Overrides, j.Set)
	return f
}

func override(path string, value any) string { return job.Setting{Path: path, Value: value}.Override() }

// locate makes the error of reading f name the places in the program that have caused it.
func (j Job) locate(f *jobfile.File, err error) error {
	if err = f.WithoutPlaces(err); err == nil {
		return nil
	}
	message := err.Error()
	if j.Model != nil {
		message = locateLayers(message, override("model", j.Model), "Job.Model", j.Model)
		if f.IsData() && isIncomplete(f) {
			message = "Job.Model needs a job that describes the data and the training, in Job.File or Job.Text; these are chosen only for an automatic model\n" + message
		}
	}
	if j.Loss.Kind != "" {
		layers, _ := j.Loss.Fields["layers"].([]nn.Node)
		message = locateLayers(message, override("loss", j.Loss), "Job.Loss", layers)
	}
	return locatedError{message, err}
}

// isIncomplete reports whether the job that f derives from its data has a problem outside the overrides.
func isIncomplete(f *jobfile.File) bool {
	_, _, err := f.Decode()
	problems, _ := errors.AsType[job.Problems](err)
	return slices.ContainsFunc(problems, func(p job.Problem) bool { return p.Set == "" })
}

// layerProblem matches a problem of a field or of a layer: where it is, the path, the rest of the message, and the
// quoted line of the job, if a fold or a trial has written the override into its text.
var layerProblem = regexp.MustCompile(`(?m)^(?:Job\.\w+|.+?:\d+:\d+): ([\w.]+(?:\[\d+\]\.\w+)?)(.*)(?:\n *\d+ \| .*\n +\| [ \t]*\^)?`)

// locateLayers replaces the override that a message quotes by the field of the Job, and the places of
// layers by their Path, in which package op has put the line of Go.
func locateLayers(message, set, field string, layers []nn.Node) string {
	message = strings.ReplaceAll(message, "--set "+set+": ", field+": ")
	return layerProblem.ReplaceAllStringFunc(message, func(problem string) string {
		parts := layerProblem.FindStringSubmatch(problem)
		if i := slices.IndexFunc(layers, func(l nn.Node) bool { return strings.HasSuffix(l.Path, ": "+parts[1]) }); i >= 0 {
			return layers[i].Path + parts[2]
		}
		if root := parts[1][:strings.IndexAny(parts[1]+".", ".[")]; strings.HasPrefix(set, root+"=") {
			return field + ": " + parts[1] + parts[2]
		}
		return problem
	})
}

// locatedError is an error with another message.
type locatedError struct {
	message string
	cause   error
}

func (e locatedError) Error() string { return e.message }
func (e locatedError) Unwrap() error { return e.cause }
