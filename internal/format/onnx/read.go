package onnx

import (
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// ErrFormat means that a file is not ONNX, is truncated, or uses an unsupported feature. The caller must not use any
// part of the file.
var ErrFormat = errors.New("not a usable ONNX file")

// Malformed returns an error that wraps ErrFormat.
func Malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
}

// MaxBytes is the size of the largest file that the format allows.
const MaxBytes = 1<<31 - 1

// Tensor is a named array, of the same type as the tensors of a lockstep model file. All floating-point data is
// converted to float32.
type Tensor = safetensors.Tensor

// Model is a parsed ONNX file.
type Model struct {
	Graph *pb.GraphProto
	// Opset is the version of the standard operator set.
	Opset int64
	// Producer is the name of the program that wrote the file.
	Producer string
	tensors  []Tensor
}

// Read parses an ONNX file. It calls open for each neighboring file that holds external tensor data. All errors except
// I/O errors wrap ErrFormat.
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
		return nil, Malformed("it does not declare an opset version")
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

// Tensors returns the graph's initializers, with the names, shapes and order that they have in the file. The caller
// must not modify them.
//
// Weights are in their ONNX operator's layout. That matches lockstep's layout for Conv, ConvTranspose, Gemm with
// transB, embeddings (Gather) and normalizations. The weight of a MatMul is transposed: it has the shape (inputs,
// outputs).
func (m *Model) Tensors() []Tensor { return m.tensors }
