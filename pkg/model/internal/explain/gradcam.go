package explain

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// featureMap returns the recording layer (tap) to insert at the feature map that Grad-CAM uses. That feature map is the
// output of the last convolution or, in a vision transformer, the input of the last attention layer.
func (net *network) featureMap() ([]*tap, error) {
	rows, layers := net.rows, net.spec.Model
	for i, row := range slices.Backward(rows) {
		s := row.Output
		if len(s) != 3 || s[1]*s[2] == 1 {
			continue
		}
		if j := lastAttentionInput(layers); j > i && len(rows[j].Output) == 2 && rows[j].Output[0] == 1+s[1]*s[2] {
			return []*tap{{after: layers[j].Name, patches: s[1:]}}, nil
		}
		return []*tap{{after: layers[i].Name}}, nil
	}
	return nil, errors.New("Grad-CAM needs a layer that outputs a feature map, such as conv2d, but this model has none")
}

// lastAttentionInput returns the index of the layer normalization that precedes the last attention layer, or -1. It is
// the last place where the patches matter: after that attention, only the class token affects the output.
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

// Map returns the Grad-CAM map of the image x for a class, with the height and width of the explained feature map.
// Positive values mark regions that raise the class's score, and negative values mark regions that lower it.
func (e *Explainer) Map(x []float32, class int) ([]float64, error) {
	t, shape := e.taps[0], e.Shape()
	e.score.class = class
	if err := e.run([]nn.Column{{F32: x}}, 1); err != nil {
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
