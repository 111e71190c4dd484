package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func newExport(r job.Reader) *cobra.Command {
	u := modelUse{job: jobFile{reader: r}, threads: 1}
	var toONNX, toSafetensors string
	cmd := &cobra.Command{
		Use:   "export [MODEL] --job FILE --onnx FILE",
		Short: "Write a model for other programs, as ONNX or safetensors",
		Long: `Write a model as an ONNX file, which other programs can run (see docs/onnx.md), or
as a safetensors file. Without MODEL, the weights are those that the job starts
from.

The ONNX graph expects the input of the network: records that are scaled and
encoded as in training. The metadata field lockstep.fit of the file says how.`,
		Example: "  lockstep export digits.safetensors --job examples/digits/job.yaml --onnx digits.onnx",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if toONNX == "" && toSafetensors == "" {
				return usageError{errors.New("nothing to write: give --onnx FILE or --safetensors FILE")}
			}
			u.path = strings.Join(args, "")
			m, err := u.open(cmd.Context())
			if err != nil {
				return err
			}
			defer m.Close()
			return export(cmd.OutOrStdout(), m.Model, toONNX, toSafetensors)
		},
	}
	u.addJob(cmd)
	cmd.Flags().StringVar(&toONNX, "onnx", "", "ONNX file to write")
	cmd.Flags().StringVar(&toSafetensors, "safetensors", "", "safetensors file to write")
	return cmd
}

// export writes the files whose names are not empty.
func export(out io.Writer, m *model.Model, toONNX, toSafetensors string) error {
	if toSafetensors != "" {
		if err := replaceFile(toSafetensors, m.WriteSafetensors); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "%s: %s\n", toSafetensors, plural(len(m.Plan().Tensors()), "tensor")); err != nil {
			return err
		}
	}
	if toONNX == "" {
		return nil
	}
	if err := replaceFile(toONNX, m.WriteONNX); err != nil {
		return err
	}
	inputs, outputs := exporter.Ports(m.Plan())
	var ports []string
	for _, p := range append(inputs, outputs...) {
		ports = append(ports, p.Name+" "+strings.Join(p.Shape, "x"))
	}
	_, err := fmt.Fprintf(out, "%s: %s for N records\n", toONNX, strings.Join(ports, ", "))
	return err
}

// batchShape returns the shape of a batch of any size, such as Nx1x28x28.
func batchShape(record []int) string {
	if len(record) == 0 {
		return "N"
	}
	return "Nx" + shape(record)
}
