package lockstep

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"gonum.org/v1/gonum/mat"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Job specifies what to train. The format of job files is documented in docs/reference/job/README.md.
type Job struct {
	// File is the path of a job file, of a table, or of a folder with one subfolder of images per class. For a table,
	// Target is the column to predict. For a table or an image folder, the model and its hyperparameters are chosen
	// automatically from the data.
	File, Target string
	// Anomalies trains a model that detects unusual rows in a table. It is used instead of Target.
	Anomalies bool
	// Pretrained is the pretrained model to fine-tune on the texts, images or chats in File. It is either
	// hf://owner/name or a folder, like the --model flag.
	Pretrained string
	// Text is the contents of a job file, for example from job.Spec.Canonical. If it is set, File is not read.
	Text string
	// Model and Loss, if set, override the model and loss fields of the job file. Model can be used only with a job
	// file or Text.
	Model []nn.Node
	Loss  nn.Node
	// Set overrides other fields of the job file, like the --set flag. Examples are "lr=0.01", "batch_size=64"
	// and "model[0].dense=128".
	Set []string
	// DataRoot is the directory or URL for relative data paths. The default is the directory of a
	// job file, and otherwise the working directory.
	DataRoot string
	// Train and Test, if set, supply the data from memory, in the "arrays" data format. Each matrix has one row per
	// record, and its key is the name that the job's data.inputs or data.target refers to. A matrix with a single
	// column holds one number or class per record. DataRoot must be empty if they are set.
	Train, Test map[string]mat.Matrix
}

// file converts j to the jobfile.File form that the command-line code works with.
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

// locate rewrites an error from reading f, so that it points to the Job field or the line of Go code that caused it,
// instead of to a position in the generated job file.
func (j Job) locate(f *jobfile.File, err error) error {
	err = f.WithoutPlaces(err)
	if err == nil {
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

// isIncomplete reports whether the job that is generated automatically from the data in f has a problem that does not
// come from one of the caller's overrides.
func isIncomplete(f *jobfile.File) bool {
	_, _, err := f.Decode()
	problems, _ := errors.AsType[job.Problems](err)
	return slices.ContainsFunc(problems, func(p job.Problem) bool { return p.Set == "" })
}

// layerProblem matches the error message for one field or layer of a job. The message consists of a location, the
// field's path (group 1) and the remaining text (group 2). It may be followed by a quoted line of the job file, if
// cross-validation or a search has written the override into the file's text.
var layerProblem = regexp.MustCompile(`(?m)^(?:Job\.\w+|.+?:\d+:\d+): ([\w.]+(?:\[\d+\]\.\w+)?)(.*)(?:\n *\d+ \| .*\n +\| [ \t]*\^)?`)

// locateLayers rewrites the locations in an error message, so that they make sense to Go callers.
//
// The argument set is an override of the form "path=value", and field is the name of the Job field that it was made
// from. References to the override are replaced with that name. The location of each layer is replaced with the layer's
// Path, in which package op has recorded the line of Go code that created the layer.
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

// locatedError wraps an error and replaces its message with one that points to the caller's Go code.
type locatedError struct {
	message string
	cause   error
}

func (e locatedError) Error() string { return e.message }
func (e locatedError) Unwrap() error { return e.cause }
