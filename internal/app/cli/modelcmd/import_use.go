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

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// records holds the flags that say how records become what an imported network reads. An
// ONNX file does not say it.
type records struct {
	mean, std []float64 // of images, as the fields of the data section
	scale     string
	columns   []string // of tables
	classes   string   // a file with their names
}

// check reports flags that no network can have.
func (r *records) check() error {
	switch {
	case !slices.Contains([]string{"", "unit", "none"}, r.scale):
		return usererr.Usage(fmt.Errorf("--scale %s: expected unit, for pixels from 0 to 1, or none, for 0 to 255", r.scale))
	case slices.ContainsFunc(r.std, func(v float64) bool { return !(v > 0) }):
		return usererr.Usage(fmt.Errorf("--std %v: expected numbers above 0", r.std))
	}
	return nil
}

// describe returns the metadata of a model file, with which predict can apply the network.
// They are nil if more must be known of its records than the flags say: then it needs a job
// file.
func (r *records) describe(n *importer.Network) (map[string]string, error) {
	if len(r.columns) == 0 {
		r.columns = n.Columns
	}
	data, err := r.section(n.Input)
	if err != nil {
		return nil, err
	}
	if data == "" && r.classes != "" {
		return nil, usererr.Usage(errors.New("--classes is for predict, which must also know the records: give --columns for a table, or --mean, --std or --scale for images"))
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
		return nil, usererr.Usage(fmt.Errorf("--classes %s: has %s, but the network does not give one of that many classes: its output is %s, by %s",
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

// advice says how the file is used, or what else must be known for that.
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

// section returns the data section for the records, or "" if the flags do not describe them.
func (r *records) section(in nn.Value) (string, error) {
	s, given := in.Shape, len(r.mean)+len(r.std) > 0 || r.scale != ""
	fits := func(v []float64) bool { return len(v) < 2 || len(v) == s[0] }
	switch {
	case !isImage(in) && given:
		return "", usererr.Usage(fmt.Errorf("--mean, --std and --scale are for images, but the network reads %s%s", batchShape(s), tokensOf(in.Tokens)))
	case len(r.columns) > 0 && (in.Tokens > 0 || !slices.Equal(s, []int{len(r.columns)})):
		return "", usererr.Usage(fmt.Errorf("--columns names %s, but the network reads %s%s", display.Plural(len(r.columns), "column"), batchShape(s), tokensOf(in.Tokens)))
	case given && !(fits(r.mean) && fits(r.std)):
		return "", usererr.Usage(fmt.Errorf("--mean and --std: expected one number, or one for each of %s", display.Plural(s[0], "channel")))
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

// numbersField writes a field of a mapping if it is given.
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

// targetOf says what the output of a network means: classes if they have names, if their
// probabilities are given, or for an image with several numbers. Several numbers of sigmoid
// are not: any of them may hold for a record.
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

// readNames reads a file with a name on each line.
func readNames(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read only: nothing can be lost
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
		return nil, errors.New(path + " names no classes")
	}
	return names, nil
}
