package feed

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// parse converts a safetensors file with the arrays of one batch to the batchfile format. It does not check shapes and
// values against the job, because the workers do that.
func parse(file []byte) (batchfile.Batch, error) {
	entries, _, err := safetensors.ReadLayout(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errors.New("the batch has no arrays")
	}

	var arrays []batchfile.Array
	for _, e := range entries {
		if len(e.Shape) == 0 || e.Shape[0] == 0 {
			return nil, fmt.Errorf("array %q has no records; its first axis must be the batch dimension", e.Name)
		}
		if first := entries[0]; e.Shape[0] != first.Shape[0] {
			return nil, fmt.Errorf("array %q has %d records, but %q has %d; all arrays must have the same size on their first axis", e.Name, e.Shape[0], first.Name, first.Shape[0])
		}
		arrays = append(arrays, batchfile.Array{
			Name: e.Name, DType: string(e.DType), Shape: e.Shape[1:],
			Bytes: int(e.Size) / e.Shape[0], Data: file[e.Offset:][:e.Size],
		})
	}
	return batchfile.Encode(entries[0].Shape[0], arrays)
}
