package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// importing holds the flags of `lockstep import`.
type importing struct {
	// to is the path that the two output files, a job file and a weights file, share apart from their
	// extensions.
	to    string
	input []int // input is the shape of one record from --input, or nil to use the shape in the ONNX file.
	records
}

// NewImport returns the `lockstep import` command.
func NewImport() *cobra.Command {
	var i importing
	var input string
	cmd := &cobra.Command{
		Use:   "import FILE.onnx",
		Short: "Read an ONNX network as the layers of a job file, with its weights",
		Long: `Read the network of an ONNX file as layers, and write two files: NAME.yaml with
the model and start sections of a job, and NAME.safetensors with the weights. Add
data, loss and optimizer to the job, and you can continue to train the network,
evaluate it with eval and apply it with predict, both without MODEL.

An ONNX file does not describe preprocessing. Specify it with --mean, --std
or --scale for images, or --columns for tables, and NAME.safetensors is a complete model
that predict applies without a job file.

If the network accepts images or texts of any size, give the size of a record with
--input. If an operator does not correspond to any layer, the error names its node.`,
		Example: `  lockstep import resnet20.onnx --out nets/resnet20
  lockstep import resnet50.onnx --mean 0.485,0.456,0.406 --std 0.229,0.224,0.225 --classes imagenet.txt
  lockstep import segments.onnx --input 3x256x256`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// Accept the full name of either output file, as the --out of other commands does.
			if ext := filepath.Ext(i.to); ext == ".safetensors" || ext == ".yaml" {
				i.to = strings.TrimSuffix(i.to, ext)
			}
			switch {
			case i.to == "":
				i.to = strings.TrimSuffix(filepath.Base(args[0]), ".onnx")
			case os.IsPathSeparator(i.to[len(i.to)-1]):
				return usererr.Usage(fmt.Errorf("--out %s is a folder; add a base name for the output files, as in %[1]sNAME", i.to))
			}
			var err error
			if i.input, err = parseShape(input); err != nil {
				return err
			}
			text, weights := i.files()
			outputs := []outfile.Output{{Flag: "--out", Path: text}, {Flag: "--out", Path: weights}}
			if err := cmp.Or(i.check(), outfile.Guard(cmd.Context(), outputs, outfile.Model(args[0]))); err != nil {
				return err
			}
			return i.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr(), args[0])
		},
	}
	cmd.Flags().StringVarP(&i.to, "out", "o", "", "NAME of the two files, with their folder (default: the name of FILE, in the current folder)")
	cmd.Flags().StringVar(&input, "input", "", "shape of a record, such as 3x224x224, if the file does not fix it")
	cmd.Flags().StringVar(&i.scale, "scale", "", "unit if the network reads pixels from 0 to 1, none if from 0 to 255")
	cmd.Flags().Float64SliceVar(&i.mean, "mean", nil, "mean to subtract from scaled pixels: one number, or one per channel")
	cmd.Flags().Float64SliceVar(&i.std, "std", nil, "standard deviation to divide by after that")
	cmd.Flags().StringSliceVar(&i.columns, "columns", nil, "columns of a table that the network reads, in its order: --columns area,rooms")
	cmd.Flags().StringVar(&i.classes, "classes", "", "file with one class name per line, in the order of the outputs")
	return cmd
}

// parseShape parses a shape such as 3x224x224.
func parseShape(text string) (dims []int, err error) {
	if text == "" {
		return nil, nil
	}
	for word := range strings.SplitSeq(text, "x") {
		d, err := strconv.Atoi(word)
		if err != nil || d < 1 {
			return nil, usererr.Usage(fmt.Errorf("--input %s: expected the shape of a record, such as 3x224x224", text))
		}
		dims = append(dims, d)
	}
	return dims, nil
}

// read reads the network of an ONNX file.
func (i *importing) read(path string) (*importer.Network, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	m, err := onnx.Read(f, onnx.Beside(path))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, usererr.Usage(fmt.Errorf("%s: %w", path, err))
	}
	n, err := importer.Import(m, i.input)
	switch {
	case errors.Is(err, importer.ErrDynamicShape):
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("%s: %w", path, err), "pass the shape with numbers in place of the question marks, such as --input 3x224x224"))
	case err != nil && len(m.Tensors()) == 0:
		return nil, usererr.Usage(fmt.Errorf("%s: %w", path, err))
	case err != nil:
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("%s: %w", path, err), "a job that defines the network itself can still load the weights from this file: see the field start in docs/reference/job/fields.md"))
	}
	return n, nil
}

// files returns the paths of the job file and the weights file that the import writes.
func (i *importing) files() (text, weights string) {
	return filepath.FromSlash(i.to) + ".yaml", filepath.FromSlash(i.to) + ".safetensors"
}

// run imports an ONNX file, and writes its network to NAME.yaml and its weights to NAME.safetensors.
func (i *importing) run(ctx context.Context, out, log io.Writer, path string) error {
	n, err := i.read(path)
	if err != nil {
		return err
	}
	metadata, err := i.describe(n)
	if err != nil {
		return err
	}
	described := metadata != nil
	// Record in the metadata of the weights file that the network masks its padding token. This overwrites nothing:
	// only networks that read tokens have padding, and the describe function returns no metadata for them.
	if n.Input.Padding != nil {
		metadata = map[string]string{model.MetaPadded: "true"}
	}
	var scaling, comment string
	// A job rescales its inputs by default, which a network from another framework may not expect. No note is needed if
	// the weights file describes the scaling, because a job then inherits it.
	if n.Foreign && !described {
		scaling = "note: " + scalingNote(n.Input) + "\n"
		comment = "# Note: " + scalingNote(n.Input) + ".\n"
	}
	// Format the name as YAML, which quotes it if it looks like a number.
	name := strings.TrimPrefix(job.Setting{Value: jobName(i.to)}.Override(), "=")
	text, weights := i.files()
	// Even with --out, the user has typed only a part of each name.
	origin := &outfile.Origin{Source: path}
	if err := origin.Replace(ctx, text, log, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "# The network of %s. Each record is %s%s.\n# The job still needs data, loss, optimizer, epochs and global_batch.\n%sname: %s\n%sstart: {weights: %s}\n",
			filepath.Base(path), display.Shape(n.Input.Shape), tokensOf(n.Input.Tokens), comment, jobtext.Portable([]byte(name)), jobtext.Portable(job.Model(n.Model)), filepath.Base(weights))
		return err
	}); err != nil {
		return err
	}
	tensors := make([]safetensors.Tensor, len(n.Tensors))
	for at, t := range n.Tensors {
		tensors[at] = safetensors.Tensor{Name: t.Name, Shape: t.Shape, F32: t.F32}
	}
	if err := origin.Replace(ctx, weights, log, func(w io.Writer) error { return safetensors.Write(w, tensors, metadata) }); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s: %s, input %s%s\n%s: %s\n", text, display.Plural(len(n.Model), "layer"), batchShape(n.Input.Shape), tokensOf(n.Input.Tokens),
		weights, display.Plural(len(tensors), "tensor"))
	if err == nil {
		_, err = fmt.Fprint(out, trainingNotes(n), exportNotes(n.Differences), scaling, i.advice(n, weights, described))
	}
	return err
}

// tokensOf returns a phrase with the vocabulary size of a network that reads tokens. It returns "" for other networks.
func tokensOf(vocabulary int) string {
	if vocabulary == 0 {
		return ""
	}
	return fmt.Sprintf(" tokens from a vocabulary of %d", vocabulary)
}

// jobName derives a valid job name from a file name, and appends "-tuned". Training saves its model under the job's
// name, so without that suffix it would overwrite the imported weights.
func jobName(path string) string {
	const most, more = 63, "-tuned" // A job name may have at most 63 characters.
	name := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		}
		return '-'
	}, filepath.Base(path))
	name = strings.Trim(name, "-")
	return cmp.Or(name[:min(len(name), most-len(more))], "network") + more
}
