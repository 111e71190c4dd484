package lockstep

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"

	"gonum.org/v1/gonum/mat"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
)

// callJob is like call, but also handles a job with in-memory data. It writes j.Train and j.Test to temporary files,
// and runs the callback on a version of the job that reads those files. The files always have the same names, so that
// the resulting model file is reproducible.
func callJob[T any](ctx context.Context, j Job, o Options, do func(Job, runner.Target, runner.Observer) (T, error)) (T, error) {
	return call(ctx, o, func(on runner.Target, observe runner.Observer) (result T, err error) {
		switch {
		case j.Train == nil && j.Test == nil:
			return do(j, on, observe)
		case j.Train == nil:
			return result, errors.New("Job.Test is set, but Job.Train is not; set Job.Train to the training matrices")
		case j.Text == "" && j.File == "":
			return result, errors.New("Job.Train needs a job that describes the model; set Job.Text or Job.File")
		case j.DataRoot != "":
			return result, errors.New("Job.Train cannot be combined with Job.DataRoot; remove Job.DataRoot, and name other files by absolute paths")
		}
		j.DataRoot, err = os.MkdirTemp("", "lockstep-matrices-")
		if err != nil {
			return result, fmt.Errorf("cannot create a temporary directory for the matrices: %w", err)
		}
		defer os.RemoveAll(j.DataRoot)
		set := []string{"data.format=arrays", "data.train=Job.Train"}
		err = writeMatrices(ctx, j.DataRoot, "Job.Train", j.Train)
		if err == nil && j.Test != nil {
			set, err = append(set, "data.test=Job.Test"), writeMatrices(ctx, j.DataRoot, "Job.Test", j.Test)
		}
		if err != nil {
			return result, err
		}
		// Always upload the temporary files, because they are deleted when this call returns.
		j.Set, on.Send = append(set, j.Set...), "always"
		return do(j, on, observe)
	})
}

// writeMatrices writes the matrices to a float64 safetensors file in dir. The file is named after the Job field that
// they came from, so that error messages about the file mention that field.
func writeMatrices(ctx context.Context, dir, field string, all map[string]mat.Matrix) (err error) {
	var entries []safetensors.Entry
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] == nil || name == "" {
			return fmt.Errorf("%s: matrix %q is nil, or has no name", field, name)
		}
		rows, columns := all[name].Dims()
		entry := safetensors.Entry{Name: name, DType: safetensors.F64, Shape: []int{rows, columns}, Size: 8 * int64(rows) * int64(columns)}
		if columns == 1 {
			entry.Shape = []int{rows}
		}
		entries = append(entries, entry)
	}
	f, err := os.Create(filepath.Join(dir, field))
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	_, err = w.Write(safetensors.HeaderOf(entries, nil))
	for _, entry := range entries {
		m := all[entry.Name]
		rows, columns := m.Dims()
		for i := 0; i < rows && err == nil && ctx.Err() == nil; i++ {
			b := w.AvailableBuffer()
			for j := range columns {
				b = binary.LittleEndian.AppendUint64(b, math.Float64bits(m.At(i, j)))
			}
			_, err = w.Write(b)
		}
	}
	return errors.Join(cmp.Or(err, ctx.Err(), w.Flush()), f.Close())
}
