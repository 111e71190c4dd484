package explain

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// findFeatureMap returns the tap of Grad-CAM.
func findFeatureMap(spec nn.Spec, in nn.Input) ([]*tap, error) {
	plan, err := nn.NewPlan(spec, in)
	if err != nil {
		return nil, err
	}
	rows := plan.Table()[:len(spec.Model)]
	for i, row := range slices.Backward(rows) {
		s := row.Output
		if len(s) != 3 || s[1]*s[2] == 1 {
			continue
		}
		if j := lastAttentionInput(spec.Model); j > i && len(rows[j].Output) == 2 && rows[j].Output[0] == 1+s[1]*s[2] {
			return []*tap{{after: j, patches: s[1:]}}, nil
		}
		return []*tap{{after: i}}, nil
	}
	return nil, errors.New("the network has no layer that gives images, such as conv2d")
}

// lastAttentionInput returns the number of the layer normalization before the last attention, or -1.
// Behind that attention, only the class token affects the output.
func lastAttentionInput(layers []nn.Node) int {
	found, norm := -1, -1
	for i, l := range layers {
		switch l.Kind {
		case "layer_norm":
			norm = i
		case "attention", "dot_product_attention":
			found = norm
		}
	}
	return found
}

// Map returns where in an image the network sees what raises an output: (height, width) of
// the explained value. Negative numbers speak against it.
func (e *Explainer) Map(x []float32, output int) ([]float64, error) {
	t, shape := e.taps[0], e.Shape()
	e.seed.output, t.walk = output, false
	b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, 1}, X: x, Classes: make([]int32, 1), Y: make([]float32, 1)}
	if err := e.trainer.Gradient(b, nil); err != nil {
		return nil, err
	}
	channels, pixels := shape[0], shape[1]*shape[2]
	at := func(c, i int) int {
		if t.patches != nil {
			return (1+i)*channels + c
		}
		return c*pixels + i
	}
	out := make([]float64, pixels)
	for c := range channels {
		weight := 0.0
		for i := range pixels {
			weight += float64(t.dy[at(c, i)]) / float64(pixels)
		}
		for i := range pixels {
			out[i] += float64(weight * float64(t.x[at(c, i)]))
		}
	}
	return out, nil
}
