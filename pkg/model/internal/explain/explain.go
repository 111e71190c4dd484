// Package explain finds out what a network's output rests on.
//
// # Integrated gradients
//
// The input x changes in steps from a baseline, which says nothing, to what it is. The gradients
// of the output along the way, averaged and multiplied by the change, are the effects of the
// parts of x: their sum is the difference between the output for x and for the baseline.
// (M. Sundararajan, A. Taly, Q. Yan, "Axiomatic Attribution for Deep Networks", ICML 2017.)
// Words and ids have no steps between them, so their vectors change instead, in all embeddings
// at once.
//
// # Grad-CAM
//
// The channels of the last convolution, weighted by their mean gradients, show where in a
// image the network sees a class. (R. Selvaraju et al., "Grad-CAM", ICCV 2017.) In a vision
// transformer, the patches that the last attention layer reads take the place of the convolution.
//
// # Cost
//
// Integrated gradients cost as much as a training step of Steps records, Grad-CAM one forward pass.
package explain

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Steps is the number of places between baseline and record at which gradients are computed.
const Steps = 128

// Explainer explains outputs of one network. It is used by one goroutine at a time.
type Explainer struct {
	trainer *nn.Trainer
	taps    []*tap // one for each explained value
	seed    *outputs
	input   nn.Input
}

// Place says which value of the network is explained.
type Place int

const (
	// Input is the record, or the vectors of its tokens in all embeddings.
	Input Place = iota
	// Pictures is the output of the last layer that gives images of more than one pixel.
	Pictures
)

// New makes an Explainer of a network with the weights of a model file.
func New(engine *tensor.Engine, spec nn.Spec, in nn.Input, weights []nn.Tensor, place Place) (*Explainer, error) {
	e := &Explainer{seed: &outputs{}, input: in}
	var err error
	if e.taps, err = find(spec, in, place); err != nil {
		return nil, err
	}
	plan, err := nn.NewPlan(e.still(spec), in)
	if err != nil {
		return nil, fmt.Errorf("explain: %w", err)
	}
	rows := Steps + 1
	if place == Pictures {
		rows = 1
	}
	if e.trainer, err = nn.NewTrainer(engine, plan, rows, 1); err != nil {
		return nil, err
	}
	e.trainer.Init()
	return e, e.load(weights)
}

// find returns taps for the explained values, in the order of the layers.
func find(spec nn.Spec, in nn.Input, place Place) ([]*tap, error) {
	if place == Pictures {
		return findFeatureMap(spec, in)
	}
	if in.Tokens == 0 {
		return []*tap{{after: -1}}, nil
	}
	var found []*tap
	for i, n := range spec.Model {
		if n.Kind != "embedding" {
			continue
		}
		t := &tap{after: i, column: -1}
		if column, ok := n.Fields["column"].(int64); ok {
			t.column = int(column)
		}
		found = append(found, t)
	}
	return found, nil
}

// still returns the network as it works when it is applied, with the taps behind their layers. All
// parameters but one of each tap are frozen, so gradients reach the taps and no further.
func (e *Explainer) still(spec nn.Spec) nn.Spec {
	layers := slices.Clone(spec.Model)
	for i := range layers {
		n := &layers[i]
		switch n.Kind {
		case "dropout", "spatial_dropout":
			n.Fields = map[string]any{"rate": 0.0}
		case "gaussian_noise":
			n.Fields = map[string]any{"deviation": 0.0}
		}
		n.From = slices.Clone(n.From)
		for j, from := range n.From {
			for k, t := range e.taps {
				if i > t.after && (t.after < 0 && from == "input" || t.after >= 0 && from != "" && from == spec.Model[t.after].Name) {
					n.From[j] = tapName(k)
				}
			}
		}
	}
	spec.Custom.Layers = slices.Clone(spec.Custom.Layers)
	for k, t := range slices.Backward(e.taps) {
		layers = slices.Insert(layers, t.after+1, nn.Node{Kind: tapName(k), Name: tapName(k), Path: "explain"})
		spec.Custom.Layers = append(spec.Custom.Layers, t.kind(tapName(k)))
	}
	spec.Model = layers
	spec.Recipe = nn.Node{Kind: recipeKind}
	spec.Custom.Recipes = append(slices.Clone(spec.Custom.Recipes), e.seed.kind())
	spec.Groups = []nn.Group{{Match: []*regexp.Regexp{regexp.MustCompile(tapPrefix + `\d+\..*`)}, LRFactor: 1}, {Match: []*regexp.Regexp{regexp.MustCompile(".*")}}}
	if len(spec.Outputs) == 1 { // it is the last layer, since every layer must be read
		spec.Loss, spec.Outputs = spec.Outputs[0].Loss, nil
	}
	spec.Metrics, spec.EarlyStop, spec.Schedule = nil, nil, nn.Node{}
	spec.Lanes, spec.Exact, spec.InTurns = 1, false, false
	return spec
}

// load sets the parameters, which have other names here but the same order.
func (e *Explainer) load(weights []nn.Tensor) error {
	own := e.trainer.ParamTensors()
	next := 0
	for i := range own {
		if strings.HasPrefix(own[i].Name, tapPrefix) {
			continue
		}
		if next == len(weights) || !slices.Equal(own[i].Shape, weights[next].Shape) {
			return errors.New("explain: the weights are not those of the network")
		}
		own[i].F32, own[i].BF16 = weights[next].F32, weights[next].BF16
		next++
	}
	return e.trainer.SetParams(own)
}

// Shape returns the shape of the explained value: that of a record, of the vectors of its tokens,
// or (channels, height, width).
func (e *Explainer) Shape() []int {
	if t := e.taps[0]; t.patches != nil {
		return []int{t.shape[1], t.patches[0], t.patches[1]}
	}
	return e.taps[0].shape
}

// batch returns Steps copies of a record, and the baseline.
func (e *Explainer) batch(x []float32, tokens []int32) *nn.Batch {
	b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, Steps + 1}}
	if e.input.Tokens > 0 {
		b.Tokens = append(slices.Repeat(tokens, Steps), make([]int32, len(tokens))...)
	} else {
		b.X = append(slices.Repeat(x, Steps), make([]float32, len(x))...)
	}
	target, terms := e.input.Target, 1
	for _, d := range target.Shape {
		terms *= d
	}
	if target.Kind == nn.TargetClass {
		b.Classes = make([]int32, (Steps+1)*terms)
	} else {
		b.Y = make([]float32, (Steps+1)*terms)
	}
	return b
}

// Effects returns how much each number or token of a record contributes to an output of the
// network, in the units of the loss's input; for a classifier, to the log-odds of that class.
// The baseline is the record of zeros, which for a table is the mean of each
// column, and for a text the padding.
func (e *Explainer) Effects(x []float32, tokens []int32, output int) ([]float64, error) {
	e.seed.output = output
	for _, t := range e.taps {
		t.walk = true
	}
	if err := e.trainer.Gradient(e.batch(x, tokens), nil); err != nil {
		return nil, err
	}
	if e.input.Tokens == 0 {
		return e.taps[0].effects(), nil
	}
	out := make([]float64, len(tokens))
	for _, t := range e.taps {
		sizes := t.effects()
		for i, size := range sizes {
			if t.column >= 0 {
				out[t.column] += size
			} else {
				out[i*len(tokens)/len(sizes)] += size
			}
		}
	}
	return out, nil
}
