package modelcmd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/npy"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// writeArray writes the predictions as a NumPy .npy file. The file's header must contain the number of records, so the
// predictions are collected in a temporary file first.
func (p *predicting) writeArray(ctx context.Context, out, warn io.Writer, m *opened, a *answer.Array) (c failures, err error) {
	spool, err := os.CreateTemp("", "lockstep-*.predictions")
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, spool.Close(), os.Remove(spool.Name())) }()
	w := bufio.NewWriter(spool)
	c, err = p.each(ctx, m, func(prediction model.Prediction, bad error) error {
		_, err := w.Write(appendRecord(w.AvailableBuffer(), a, answer.Row{Prediction: &prediction, Err: bad}))
		return err
	})
	if err = c.report(warn, errors.Join(err, w.Flush())); err != nil {
		return c, err
	}
	dtype := "<f4"
	if a.Classes {
		dtype = "<i8"
	}
	if _, err := out.Write(npy.AppendHeader(nil, dtype, slices.Concat([]int{int(c.records)}, a.Shape))); err != nil {
		return c, err
	}
	_, err = io.Copy(out, io.NewSectionReader(spool, 0, math.MaxInt64))
	return c, err
}

// appendRecord appends one record's prediction in the binary format of a .npy file. A record that could not be
// predicted is filled with NaN, or with -1 for classes.
func appendRecord(b []byte, a *answer.Array, r answer.Row) []byte {
	var values []float64
	switch {
	case r.Err == nil:
		values = a.Values(r)
	case a.Classes:
		values = slices.Repeat([]float64{-1}, shapes.Size(a.Shape))
	default:
		values = slices.Repeat([]float64{math.NaN()}, shapes.Size(a.Shape))
	}
	for _, v := range values {
		if a.Classes {
			b = binary.LittleEndian.AppendUint64(b, uint64(int64(v)))
		} else {
			b = binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(v)))
		}
	}
	return b
}
