// Package explain finds out what a network's output rests on.
//
// # Integrated gradients
//
// The input x changes in steps from a baseline, which says nothing, to what it is. The gradients
// of the output along the way, averaged and multiplied by the change, are the effects of the
// parts of x: their sum is the difference between the output for x and for the baseline.
// (M. Sundararajan, A. Taly, Q. Yan, "Axiomatic Attribution for Deep Networks", ICML 2017.)
// Words and ids have no steps between them, so their vectors change instead, in all embeddings
// at once. Where the sum misses the difference, the steps are made smaller.
//
// # Grad-CAM
//
// The channels of the last convolution, weighted by their mean gradients, show where in a
// image the network sees a class. (R. Selvaraju et al., "Grad-CAM", ICCV 2017.) In a vision
// transformer, the patches that the last attention layer reads take the place of the convolution.
//
// # Cost
//
// Integrated gradients cost a forward and a backward pass at 16 to 256 points, Grad-CAM one forward
// pass. The weights are shared with the caller, and activations take at most maxBytes or one record.
package explain

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// maxBytes bounds the activations of the points that are computed at once.
const maxBytes = 512 << 20

// Explainer explains one output of a network. It is used by one goroutine at a time.
type Explainer struct {
	trainer *nn.Trainer
	rows    int    // that the trainer computes at once
	taps    []*tap // one for each explained value
	score   *score
}

// Place says which value of the network is explained.
type Place int

const (
	// Input is the record, or the vectors of its tokens in all embeddings.
	Input Place = iota
	// Pictures is the output of the last layer that gives images of more than one pixel.
	Pictures
)

// New makes an Explainer of a network with the weights of a model file. output counts as in
// Plan.Outputs.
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

// withWeights gives a plan the weights, which have other names in it but the same order.
func withWeights(plan *nn.Plan, weights []nn.Tensor) (*nn.Plan, error) {
	own := slices.DeleteFunc(plan.Tensors(), func(t nn.Tensor) bool { return strings.HasPrefix(t.Name, tapPrefix) })
	if len(own) != len(weights) {
		return nil, errors.New("the weights are not those of the network")
	}
	weights = slices.Clone(weights)
	for i := range weights {
		weights[i].Name = own[i].Name
	}
	return plan.StartFrom(weights)
}

// Shape returns the shape of the explained value: that of a record, of the vectors of its tokens,
// or (channels, height, width).
func (e *Explainer) Shape() []int {
	if t := e.taps[0]; t.patches != nil {
		return []int{t.shape[1], t.patches[0], t.patches[1]}
	}
	return e.taps[0].shape
}

// run computes the score and its gradients for copies of a record, which has a column for each input.
func (e *Explainer) run(record []nn.Column, copies int) error {
	b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, copies}, Targets: []nn.Column{{F32: make([]float32, copies)}}}
	for _, c := range record {
		all := nn.Column{F32: slices.Repeat(c.F32, copies), I32: slices.Repeat(c.I32, copies)}
		for r := 0; c.Offsets != nil && r <= copies; r++ {
			all.Offsets = append(all.Offsets, r*c.Offsets[1])
		}
		b.Inputs = append(b.Inputs, all)
	}
	for _, t := range e.taps { // a tap does not run on an empty text
		t.x, t.dy = t.x[:0], t.dy[:0]
	}
	return e.trainer.Gradient(b, nil)
}
