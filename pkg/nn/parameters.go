package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Parameters stores the named tensors of a model: its parameters, and buffers such as running statistics. Layers refer
// to the tensors by index, so several layers can use the same tensor. Executors only read Parameters, so any number of
// executors may share them.
type Parameters struct {
	store *graph.Store
	of    *Plan
}

// NewParameters wraps the tensors of a model file, without copying their data. Their names and shapes must be exactly
// those of Plan.Tensors.
//
// The bfloat16 weights of dense, attention and embedding layers stay in bfloat16, and other bfloat16 tensors are
// converted to float32. The weights in Plan.Int8Tensors are quantized. The tensors may include an OutlierTensor, which
// alone determines the outlier channels, regardless of the Spec.
func NewParameters(plan *Plan, tensors []Tensor) (*Parameters, error) {
	s, err := graph.NewStore(plan.g, tensors)
	if err != nil || plan.Int8Weights() == 0 {
		return plan.parameters(s, err)
	}
	eng, err := tensor.New(tensor.Config{})
	if err != nil {
		return nil, err
	}
	defer eng.Close()
	return plan.parameters(s, s.QuantizeConcurrently(eng))
}

// InitialParameters returns the parameters that training would start from, for use in inference. It treats the tensors
// of Plan.StartFrom in the same way as NewParameters.
func InitialParameters(eng *tensor.Engine, plan *Plan) (*Parameters, error) {
	s, err := plan.parameters(graph.InitialStore(eng, plan.g))
	if err != nil {
		return nil, err
	}

	if plan.HasOutlierChannels() && plan.Int8Weights() > 0 {
		if _, err := s.chooseOutliers(eng); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (p *Plan) parameters(s *graph.Store, err error) (*Parameters, error) {
	if err != nil {
		return nil, err
	}
	return &Parameters{s, p}, nil
}

// Tensors returns views of the tensors that a model file contains: the parameters and buffers in the order of the
// model, with names such as "0.weight". If the model has an OutlierTensor, a copy of it comes last.
func (s *Parameters) Tensors() []Tensor { return s.store.Tensors() }

// Pack copies up to 512 MiB of the float32 weights into the layout that the matrix kernels read. That makes small
// batches faster, and does not change any result. Call Pack before executors run, and do not modify the tensors
// afterwards.
func (s *Parameters) Pack(eng *tensor.Engine) { s.store.PackAll(eng) }

// WithoutLoRA returns parameters that share these weights, but whose LoRA updates are zero, as they are before
// training. It returns nil unless the model trains LoRA adapters and nothing else.
func (s *Parameters) WithoutLoRA() *Parameters {
	store, found := *s.store, false
	store.Values, store.BF16, store.Packed = slices.Clone(store.Values), slices.Clone(store.BF16), slices.Clone(store.Packed)
	for j, p := range s.of.g.Params {
		switch {
		case p.Name == "lora_B.weight":
			store.Values[j], store.BF16[j], store.Packed[j], found = make([]float32, p.Size()), nil, nil, true
		case p.Factor > 0 && p.Name != "lora_A.weight":
			return nil
		}
	}
	if !found {
		return nil
	}
	store.ZeroAdapters = true
	return &Parameters{&store, s.of}
}

// Plan returns the network that the tensors belong to.
func (s *Parameters) Plan() *Plan { return s.of }
