// Package explain attributes a network's output to the parts of its input.
//
// # Integrated gradients
//
// The input is moved in steps along a straight path from a neutral baseline to the actual record. The effect of a part
// of the input is the mean gradient of the output along that path, times the change of that part. The effects sum to
// the difference between the outputs for the record and for the baseline. (M. Sundararajan, A. Taly, Q. Yan, "Axiomatic
// Attribution for Deep Networks", ICML 2017.)
//
// Words and IDs cannot be interpolated, so their embedding vectors are interpolated instead, in all embedding layers at
// once. Where the integral is inaccurate, the steps are made smaller.
//
// # Grad-CAM
//
// The channels of the last convolution, weighted by their mean gradients, show which regions of an image support a
// class. (R. Selvaraju et al., "Grad-CAM", ICCV 2017.) In a vision transformer, the patches that enter the last
// attention layer take the place of the convolution.
//
// # Cost
//
// Integrated gradients cost a forward and a backward pass at each of 16 to 256 points. Grad-CAM costs one forward pass.
// The weights are shared with the caller. Activations take at most maxBytes, unless a single record needs more.
package explain

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// maxBytes is the memory limit for the activations of the interpolation points that are computed in one batch.
const maxBytes = 512 << 20

// Explainer explains one output of a network. It is not safe for concurrent use.
type Explainer struct {
	trainer *nn.Trainer
	rows    int    // rows is the batch size of the nn.Trainer that computes the gradients.
	taps    []*tap // taps holds the inserted layers that record the explained activations and their gradients.
	score   *score
}

// Place selects the activation of the network to which the output is attributed.
type Place int

const (
	// Input selects the record itself or, for tokens, their vectors in all embedding layers. It is used for integrated
	// gradients.
	Input Place = iota
	// Pictures selects the last feature map that is larger than one pixel. In a vision transformer, that is the grid of
	// patches before the last attention layer. It is used to explain images with Grad-CAM.
	Pictures
)

// New returns an Explainer for a network with the given weights from a model file. output is an index into
// [nn.Plan.Outputs].
func New(engine *tensor.Engine, spec nn.Spec, in nn.Input, weights []nn.Tensor, place Place, output int) (*Explainer, error) {
	net, err := newNetwork(spec, in)
	if err != nil {
		return nil, err
	}
	e := &Explainer{score: &score{}, rows: 1}
	if place == Input {
		e.taps = net.inputTaps()
	} else if e.taps, err = net.featureMap(); err != nil {
		return nil, err
	}
	plan, err := net.tapped(e.taps, e.score, output)
	if err == nil {
		plan, err = withWeights(plan, weights)
	}
	if err != nil {
		return nil, fmt.Errorf("explain: %w", err)
	}
	if place == Input {
		e.rows = min(max(int(maxBytes/(plan.Memory(1, 1)-plan.Memory(0, 1))), 1), fineSteps+2)
	}
	if e.trainer, err = nn.NewTrainer(engine, plan, e.rows, 1); err != nil {
		return nil, err
	}
	e.trainer.Init()
	return e, nil
}

// withWeights returns a plan that starts from the given weights. It matches the weights by position, because this
// package renames the layers but keeps their order.
func withWeights(plan *nn.Plan, weights []nn.Tensor) (*nn.Plan, error) {
	own := slices.DeleteFunc(plan.Tensors(), func(t nn.Tensor) bool { return strings.HasPrefix(t.Name, tapPrefix) })
	if len(own) != len(weights) {
		return nil, errors.New("the model's weights do not match its network")
	}
	weights = slices.Clone(weights)
	for i := range weights {
		weights[i].Name = own[i].Name
	}
	return plan.StartFrom(weights)
}

// Shape returns the shape of the explained activation. That is the shape of a record or of its token embeddings, or
// (channels, height, width) for a feature map.
func (e *Explainer) Shape() []int {
	if t := e.taps[0]; t.patches != nil {
		return []int{t.shape[1], t.patches[0], t.patches[1]}
	}
	return e.taps[0].shape
}

// run computes the explained network output (the score) and its gradients on a batch of identical copies of a record.
// The record has one column for each network input.
func (e *Explainer) run(record []nn.Column, copies int) error {
	b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, copies}, Targets: []nn.Column{{F32: make([]float32, copies)}}}
	for _, c := range record {
		all := nn.Column{F32: slices.Repeat(c.F32, copies), I32: slices.Repeat(c.I32, copies)}
		for r := 0; c.Offsets != nil && r <= copies; r++ {
			all.Offsets = append(all.Offsets, r*c.Offsets[1])
		}
		b.Inputs = append(b.Inputs, all)
	}
	// Clear the recorded activations and gradients, because the layers that record them do not run for an empty text.
	for _, t := range e.taps {
		t.x, t.dy = t.x[:0], t.dy[:0]
	}
	return e.trainer.Gradient(b, nil)
}
