package onnx

import (
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// ErrFormat means that a file is not ONNX, is incomplete, or holds something that is not
// supported. The caller must not use any part of it.
var ErrFormat = errors.New("not a usable ONNX file")

// Malformed returns an error that wraps ErrFormat.
func Malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
}

// MaxBytes is the size of the largest file that the format allows.
const MaxBytes = 1<<31 - 1

// Tensor is a named array, as in a model file. All floating-point numbers become float32.
type Tensor = safetensors.Tensor

// Model is the content of a file.
type Model struct {
	Graph *pb.GraphProto
	// Opset is the version of the standard operator set.
	Opset int64
	// Producer names the program that wrote the file.
	Producer string
	tensors  []Tensor
}

// Read reads a file. It calls open for the files beside it that hold some of the tensors.
// Errors wrap ErrFormat, except those of reading.
func Read(r io.Reader, open Open) (*Model, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxBytes+1))
	if err != nil {
		return nil, fmt.Errorf("reading ONNX: %w", err)
	}
	if len(data) > MaxBytes {
		return nil, Malformed("it is larger than %d bytes", MaxBytes)
	}
	var file pb.ModelProto
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, &file); err != nil {
		return nil, Malformed("%v", err)
	}
	m := &Model{Graph: file.GetGraph(), Producer: file.GetProducerName()}
	for _, set := range file.GetOpsetImport() {
		if set.GetDomain() == "" || set.GetDomain() == "ai.onnx" {
			m.Opset = set.GetVersion()
		}
	}
	switch {
	case m.Graph == nil:
		return nil, Malformed("it holds no graph")
	case m.Opset < 1:
		return nil, Malformed("it does not say of which version its operators are")
	}
	if err := loadExternal(m.Graph.GetInitializer(), open); err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, t := range m.Graph.GetInitializer() {
		if seen[t.GetName()] {
			return nil, Malformed("two initializers are named %q", t.GetName())
		}
		seen[t.GetName()] = true
		tensor, err := Decode(t)
		if err != nil {
			return nil, err
		}
		m.tensors = append(m.tensors, tensor)
	}
	return m, nil
}

// Tensors returns the initializers with the names, shapes and order of the file. Weights
// have the layout of their operator. It is that of lockstep's layers for Conv, ConvTranspose,
// Gemm with transB, embeddings (Gather) and normalizations, but (inputs, outputs) for MatMul.
// The caller must not change the slices.
func (m *Model) Tensors() []Tensor { return m.tensors }
