package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Parameters stores the named tensors of a model: its parameters, and buffers such as running
// statistics. Layers refer to them by index, so several layers can use one tensor. Executors
// only read the store; any number of them may share it.
type Parameters struct {
	store *graph.Store
	of    *Plan
}

// NewParameters returns a store of the tensors of a model file, whose names and shapes must be
// exactly those of Plan.Tensors. Their data are not copied. A bfloat16 weight of dense, attention and
// embedding layers stays bfloat16; other tensors are widened. Plan.Int8Tensors are quantized.
// An OutlierTensor may come with them. It alone decides the outlier channels, whatever the Spec says.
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
	return plan.parameters(s, s.Quantize(eng))
}

// InitialParameters returns a store of the values with which training starts, for inference. It
// uses the tensors of Plan.StartFrom as NewParameters would.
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

// Tensors returns views of the content of a model file: the parameters and buffers in the order
// of the model, named "0.weight" and so on. A copy of the OutlierTensor follows, if the model has one.
func (s *Parameters) Tensors() []Tensor { return s.store.Tensors() }

// Pack copies up to 512 MiB of the float32 weights into the form that products read, which makes small
// batches faster and changes no bit. Call it before executors run, and do not change the tensors afterwards.
func (s *Parameters) Pack(eng *tensor.Engine) { s.store.PackAll(eng) }

// WithoutLoRA returns a store of the same weights in which all LoRA updates are zero, as they are before training.
// It is nil unless the model trains such updates and nothing else.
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
	return &Parameters{&store, s.of}
}

// Plan returns the network that the tensors belong to.
func (s *Parameters) Plan() *Plan { return s.of }
