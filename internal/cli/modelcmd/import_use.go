package modelcmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// records holds the flags that describe how raw records are preprocessed for an imported network. An ONNX file does not
// contain that information.
type records struct {
	mean, std []float64 // mean and std normalize images, like the fields of the same names in a job's data section.
	scale     string
	columns   []string // columns lists the table columns that the network reads.
	classes   string   // classes is the path of a file with the class names.
}

// check validates the flags that can be checked without reading the network.
func (r *records) check() error {
	switch {
	case !slices.Contains([]string{"", "unit", "none"}, r.scale):
		return usererr.Usage(fmt.Errorf("--scale %s: expected unit, for pixels from 0 to 1, or none, for 0 to 255", r.scale))
	case slices.ContainsFunc(r.std, func(v float64) bool { return !(v > 0) }):
		return usererr.Usage(fmt.Errorf("--std %v: expected numbers above 0", r.std))
	}
	return nil
}

// describe returns the metadata that turns the imported weights into a complete model file, which `lockstep predict`
// can use directly. It returns nil if the command's flags do not say how records are preprocessed. The network can then
// be used only together with a job file.
func (r *records) describe(n *importer.Network) (map[string]string, error) {
	if len(r.columns) == 0 {
		r.columns = n.Columns
	}
	data, err := r.section(n.Input)
	if err != nil {
		return nil, err
	}
	if data == "" && r.classes != "" {
		return nil, usererr.Usage(errors.New("--classes cannot be used without a flag that describes the model's input. " +
			"Add --columns for a table, or --mean, --std or --scale for images"))
	}
	if data == "" {
		return nil, nil
	}
	names := n.Classes
	if r.classes != "" {
		if names, err = readNames(r.classes); err != nil {
			return nil, usererr.Usage(err)
		}
	}
	target, loss := targetOf(n, names)
	if r.classes != "" && target.Classes != len(names) {
		return nil, usererr.Usage(fmt.Errorf("--classes %s lists %s, but the network is not a classifier with that many classes: its output has the shape %s, and its last layer is %s",
			r.classes, display.Plural(len(names), "name"), batchShape(n.Output), n.Model[len(n.Model)-1].Kind))

	}
	text := fmt.Sprintf("name: imported\ndata: %s\n%sloss: %s\noptimizer: sgd\nepochs: 1\nglobal_batch: 32\nlanes: 1\n", data, job.Model(n.Model), loss)
	spec, err := job.Decode("the imported network", []byte(text), nil)
	if err != nil {
		return nil, err
	}
	m, err := spec.Data.Given(r.columns)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	m.Input.Target = target
	if target.Kind == shard.Class {
		m.Fit.Classes = names
	}
	if _, err := spec.CheckInput(dataset.InputOf(m), 1); err != nil {
		return nil, err
	}
	return model.Metadata(spec, m)
}

// advice returns a line that shows how to apply the imported model, or which flags are still needed for that.
func (r *records) advice(n *importer.Network, file string, described bool) string {
	switch {
	case !described && isImage(n.Input):
		return "to apply it to images, specify how pixels are normalized: --mean and --std, or --scale\n"
	case !described:
		return ""
	case len(r.columns) > 0:
		return fmt.Sprintf("apply it to a table: lockstep predict %s --records new.csv\n", file)
	}
	return fmt.Sprintf("apply it to images: lockstep predict %s --records FOLDER\n", file)
}

// section returns the YAML for a job's data section that preprocesses records as the flags of `lockstep import`
// specify. It returns "" if those flags do not describe the records.
func (r *records) section(in nn.Value) (string, error) {
	s, given := in.Shape, len(r.mean)+len(r.std) > 0 || r.scale != ""
	fits := func(v []float64) bool { return len(v) < 2 || len(v) == s[0] }
	switch {
	case !isImage(in) && given:
		return "", usererr.Usage(fmt.Errorf("--mean, --std and --scale are for images, but the network reads %s%s", batchShape(s), tokensOf(in.Tokens)))
	case len(r.columns) > 0 && (in.Tokens > 0 || !slices.Equal(s, []int{len(r.columns)})):
		return "", usererr.Usage(fmt.Errorf("--columns names %s, but the network reads %s%s", display.Plural(len(r.columns), "column"), batchShape(s), tokensOf(in.Tokens)))
	case given && !(fits(r.mean) && fits(r.std)):
		return "", usererr.Usage(fmt.Errorf("--mean and --std: expected one number, or one per channel (the input has %s)", display.Plural(s[0], "channel")))
	case given:
		scale := r.scale
		if scale == "" {
			scale = "unit"
		}
		return fmt.Sprintf("{format: images, train: records, size: [%d, %d], grey: %t, scale: %s%s%s}",
			s[1], s[2], s[0] == 1, scale, numbersField("mean", r.mean), numbersField("std", r.std)), nil
	case len(r.columns) > 0:
		return "{format: csv, train: records, target: predicted, normalise: none, normalise_target: none}", nil
	}
	return "", nil
}

func isImage(in nn.Value) bool {
	return in.Tokens == 0 && len(in.Shape) == 3 && (in.Shape[0] == 1 || in.Shape[0] == 3)
}

// numbersField formats a list of numbers as an additional field of a YAML flow mapping. It returns "" if the list is
// empty.
func numbersField(name string, v []float64) string {
	if len(v) == 0 {
		return ""
	}
	words := make([]string, len(v))
	for i, x := range v {
		words[i] = strconv.FormatFloat(x, 'g', -1, 64)
	}
	return fmt.Sprintf(", %s: [%s]", name, strings.Join(words, ", "))
}

// targetOf guesses an imported network's target type and loss from its output.
//
// A vector of outputs is a classification if class names were given, if the network ends in a softmax, or if its input
// is an image. The exception is a vector that ends in a sigmoid, because several of its labels may apply to one record.
// A single output is a binary classification if it ends in a sigmoid or has two class names. Everything else is a
// regression.
func targetOf(n *importer.Network, names []string) (target shard.Target, loss string) {
	output, ending := n.Output, n.Model[len(n.Model)-1].Kind
	classes := len(names) > 0 || len(n.Input.Shape) == 3 || ending == "softmax" || ending == "log_softmax"
	switch {
	case len(output) == 1 && output[0] > 1 && classes && ending != "sigmoid":
		return shard.Target{Kind: shard.Class, Classes: output[0]}, "cross_entropy"
	case len(output) == 1 && output[0] == 1 && (ending == "sigmoid" || len(names) == 2):
		return shard.Target{Kind: shard.Class, Classes: 2}, "binary_cross_entropy"
	}
	if slices.Equal(output, []int{1}) {
		output = nil
	}
	return shard.Target{Kind: shard.Value, Shape: output}, "mse"
}

// readNames reads a file with one class name per line.
func readNames(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // The file is only read, so an error from Close does not matter.
	text, err := textfile.NewText(func() (*bufio.Reader, error) {
		_, err := f.Seek(0, io.SeekStart)
		return bufio.NewReader(f), err
	}, "")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	all, err := io.ReadAll(textfile.Lines(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var names []string
	for line := range strings.Lines(string(all)) {
		if name := strings.TrimSpace(line); name != "" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, errors.New(path + " contains no class names")
	}
	return names, nil
}
