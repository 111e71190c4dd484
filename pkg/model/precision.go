package model

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The values of Options.Precision.
const (
	Float32 = "float32"
	Int8    = "int8"
)

// planIn returns the network converted to the given precision, which is Float32, Int8, or "" for the precision in which
// the training job evaluated it.
func (p Parts) planIn(precision string) (*nn.Plan, error) {
	switch trainedInInt8 := p.Plan.Int8Weights() > 0; {
	case p.Job != nil && p.Job.Net.Int8OnlyInTraining && slices.Contains([]string{"", Float32, Int8}, precision):
		return p.Plan.WithInt8(precision == Int8)
	case precision == "", precision == Int8 && trainedInInt8, precision == Float32 && !trainedInInt8:
		return p.Plan, nil
	case precision == Float32:
		return p.Plan.WithInt8(false)
	case precision != Int8:
		return nil, fmt.Errorf("the precision is %q; expected %s or %s", precision, Float32, Int8)
	}
	plan, err := p.Plan.AllInt8()
	if err == nil && plan.Int8Weights() == 0 {
		err = fmt.Errorf("int8 would change nothing, because %s has no layer that can be quantized; use float32. "+
			"A dense or attention layer needs at least %d inputs and outputs. A conv2d layer needs at least %d channels, "+
			"and must be neither grouped nor 3 x 3 with stride 1", p.Name, tensor.Int8Block, tensor.Int8Channels)
	}
	return plan, err
}

// ReadFileFor is like [ReadFileBF16], for a model that will be opened with the given Options.Precision. If that model
// computes in int8, the weight matrices are not loaded. Each has a Stream that reads it on demand instead, and the file
// stays open until [File.Close].
func ReadFileFor(path, precision string) (*File, error) { return ReadFileCached(path, precision, "") }

// ReadFileCached is like [ReadFileFor], but remembers the file's SHA-256 in the directory cache. While the file stays
// unchanged, later calls only verify a CRC of its content, which is about ten times as fast.
func ReadFileCached(path, precision, cache string) (*File, error) {
	// Look the file up before opening it. If it is replaced in between, its checksum is then not remembered.
	index, hash := digest.Index(cache), digest.New()
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		hash = index.Reading(atomicfile.Open, path)
	}
	file, err := atomicfile.Open(path)
	if err != nil {
		return nil, fmt.Errorf("model: %w", err)
	}

	var anywhere *pathscope.Scope
	f, err := delta.JoinAt(file, anywhere.WithIndex(index), path)
	if err != nil {
		return nil, fmt.Errorf("model: %w", err)
	}
	if f.Delta != nil { // The bytes to be read are those of the whole model, not those of this file.
		hash = digest.New()
	}
	return readOpenFile(f, precision, hash)
}

// ReadOpenFile is like [ReadFileFor], for a file that the caller has already opened. If the file is stored as a delta,
// the caller has also located its base model. ReadOpenFile takes ownership of f.
func ReadOpenFile(f *delta.File, precision string) (*File, error) {
	return readOpenFile(f, precision, digest.New())
}

// errChecksum means that a model file does not match the checksum that was remembered for it.
var errChecksum = errors.New("the file's content has changed since it was last read. Unless you have just replaced the file, it is damaged on disk; copy it again")

func readOpenFile(f *delta.File, precision string, hash *digest.Hasher) (*File, error) {
	r := io.TeeReader(bufio.NewReaderSize(f, 64<<10), hash)
	read := func() ([]checkpoint.Tensor, map[string]string, error) { return safetensors.ReadBF16(r, f.Size()) }
	if precision == Int8 || precision == "" && declaresInt8(f) {
		read = func() ([]checkpoint.Tensor, map[string]string, error) { return safetensors.ReadStreamed(r, f) }
	}
	tensors, metadata, err := read()
	file := newFile(f.Name(), hash.Sum().SHA256, tensors, metadata)
	if err == nil && file.SHA256 == "" {
		err = errChecksum
	}
	err = cmp.Or(err, f.Verify(file.SHA256), startmodel.CheckReader(metadata))
	if err != nil || file.source == nil {
		f.Close() // Ignore the error: the file was only read.
	}
	if err != nil {
		return nil, fmt.Errorf("model %s: %w", f.Name(), err)
	}
	return file, nil
}

// declaresInt8 reports whether the job in a model file has the precision int8 or mixed. It returns false if the file
// does not support random access.
func declaresInt8(f *delta.File) bool {
	job := f.Metadata[metaJob] // The stored job is in canonical form, so a substring search is enough.
	return strings.Contains(job, "\nprecision: int8\n") || strings.Contains(job, "\nprecision: mixed\n")
}

// withoutOutliers returns tensors without the list of outlier channels, which only int8 computation uses.
func withoutOutliers(tensors []nn.Tensor) []nn.Tensor {
	return slices.DeleteFunc(slices.Clone(tensors), func(t nn.Tensor) bool { return t.Name == graph.OutlierTensor })
}

// weights returns the parameters and buffers of the model.
func (m *Model) weights() []nn.Tensor { return withoutOutliers(m.pool.params.Tensors()) }

// originals loads the model's weights into memory in their original, unquantized form.
func (m *Model) originals() (all []nn.Tensor, err error) {
	all = m.weights()
	for i := 0; i < len(all) && err == nil; i++ {
		all[i], err = all[i].Load()
	}
	return all, err
}
