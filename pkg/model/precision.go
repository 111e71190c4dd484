package model

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The values of Options.Precision.
const (
	Float32 = "float32"
	Int8    = "int8"
)

// planIn returns the plan of the parts in a precision: see Options.Precision.
func (p Parts) planIn(precision string) (*nn.Plan, error) {
	switch trainedInInt8 := p.Plan.Int8Weights() > 0; {
	case precision == "", precision == Int8 && trainedInInt8, precision == Float32 && !trainedInInt8:
		return p.Plan, nil
	case precision == Float32:
		return p.Plan.WithInt8(false)
	case precision != Int8:
		return nil, fmt.Errorf("the precision is %q; expected %s or %s", precision, Float32, Int8)
	}
	plan, err := p.Plan.AllInt8()
	if err == nil && plan.Int8Weights() == 0 {
		err = fmt.Errorf("%s has no dense or attention layer with at least %d inputs and outputs, and no conv2d layer with at least %d "+
			"that is neither grouped nor 3 x 3 with stride 1, so int8 would change nothing; use float32", p.Name, tensor.Int8Block, tensor.Int8Channels)
	}
	return plan, err
}

// ReadFileFor is ReadFileBF16 for a Model with a value of Options.Precision. If that model computes in int8,
// matrices have a Stream instead of elements, and the file stays open as long as they are in use.
func ReadFileFor(path, precision string) (*File, error) {
	if precision == Int8 || precision == "" && saysInt8(path) {
		return readFile(path, loadStreamed)
	}
	return ReadFileBF16(path)
}

// saysInt8 reports whether a file can be read, and has a job with precision: int8 or mixed.
func saysInt8(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // read only: nothing can be lost
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return false
	}
	_, metadata, _ := safetensors.ReadHead(f)
	job := metadata[metaJob] // it is canonical
	return strings.Contains(job, "\nprecision: int8\n") || strings.Contains(job, "\nprecision: mixed\n")
}

func loadStreamed(path string) ([]checkpoint.Tensor, map[string]string, checkpoint.Entry, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, checkpoint.Entry{}, fmt.Errorf("model: %w", err)
	}
	hash := sha256.New()
	tensors, metadata, err := safetensors.ReadStreamed(io.TeeReader(bufio.NewReaderSize(f, 64<<10), hash), f)
	if err != nil {
		f.Close()
		return nil, nil, checkpoint.Entry{}, fmt.Errorf("model %s: %w", path, err)
	}
	return tensors, metadata, checkpoint.Entry{Path: path, SHA256: hex.EncodeToString(hash.Sum(nil))}, nil
}

// originals returns the tensors of the model as its file has them, all in memory.
func (m *Model) originals() (all []nn.Tensor, err error) {
	all = m.pool.params.Tensors()
	for i := 0; i < len(all) && err == nil; i++ {
		all[i], err = all[i].Load()
	}
	return all, err
}
