package explain

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// tap is a layer that passes an activation through, and records the activation and its gradient.
//
// If places is set, all rows of the batch are copies of one record, and the tap interpolates them. It moves row r to
// the position places[r] on the path from the baseline (0) to the record (1).
type tap struct {
	after   string // after is the name of the layer or input whose output this layer records.
	feature int    // feature is the index of the network input that the activation is derived from.
	// column is the position of the single token whose embedding is recorded, or -1 if the activation covers the whole
	// input.
	column int
	shape  []int
	// patches is the height and width of the patch grid, if the activation consists of a class token and the patches of
	// an image.
	patches []int

	places []float64
	base   []float32 // base is the activation for the baseline, the neutral input with which the record is compared.
	x, dy  []float32 // x and dy are the recorded activations and gradients of all rows.
}

func (t *tap) kind(name string) nn.LayerKind {
	return nn.Positionwise(nn.LayerKind{Entry: nn.Entry{Name: name}, Fit: func(s *nn.Site) nn.Fitted {
		t.shape = slices.Clone(s.In[0].Shape)
		return nn.Fitted{Layer: t, Out: t.shape, Params: []nn.Param{{Name: "unused", Shape: []int{1}}}}
	}})
}

// Forward records the activation and passes it through. If interpolation positions are set (t.places), it instead
// outputs points between this activation and the activation of the neutral baseline input.
func (t *tap) Forward(p *nn.Pass) {
	t.x = append(t.x[:0], p.X(0)...)
	y := p.Y()
	copy(y, t.x)
	for r, place := range t.places {
		for i, base := range t.base {
			y[r*len(t.base)+i] = base + float32(float32(place)*(t.x[i]-base))
		}
	}
}

// Backward records the gradient, and does not propagate it further.
func (t *tap) Backward(p *nn.Pass) {
	t.dy = append(t.dy[:0], p.DY()...)
	if dx := p.DX(0); dx != nil {
		clear(dx)
	}
}

// addSlopes computes the derivative of the explained output for row r, along the path from the neutral baseline input
// to the record. It does so separately for each part of the input (a number or a token), and adds each part's
// contribution to that part's entry in the given slice.
func (t *tap) addSlopes(parts []float64, r int) {
	for i, base := range t.base {
		part := t.column
		if part < 0 {
			part = i * len(parts) / len(t.base)
		}
		parts[part] += float64(float64(t.dy[r*len(t.base)+i]) * (float64(t.x[i]) - float64(base)))
	}
}

// score computes the number that is explained: the network's single output, or the log-odds of one class against all
// others. It acts both as the network's last layer and as the training recipe that backpropagates from that layer.
type score struct {
	class  int
	logit  bool      // logit is true if the outputs are independent labels, so that the score is the class's own logit.
	values []float64 // values holds the score of each row of the last batch.
}

// UseLogits makes the score of a class its own logit, as suits the independent labels of a multi-label output.
func (e *Explainer) UseLogits() { e.score.logit = true }

func (s *score) layerKind() nn.LayerKind {
	return nn.LayerKind{Entry: nn.Entry{Name: scoreKind}, Fit: func(*nn.Site) nn.Fitted { return nn.Fitted{Layer: s, Out: []int{1}} }}
}

func (s *score) recipeKind() nn.RecipeKind {
	return nn.RecipeKind{Entry: nn.Entry{Name: scoreKind}, Fit: func(site *nn.RecipeSite) nn.FittedRecipe {
		return nn.FittedRecipe{Recipe: s, Input: site.Data.AllFeatures()[0].Value, Target: site.Data.AllTargets()[0]}
	}}
}

// Step implements nn.Recipe.
func (s *score) Step(step *nn.Step) {
	step.Network(0).Forward(step.X())
	step.Network(0).Backward()
}

// Forward computes the number to explain for each row, such as the log-odds of a class. It stores these numbers in
// s.values, and not in the layer's output.
func (s *score) Forward(p *nn.Pass) {
	s.values = s.values[:0]
	for logits := range slices.Chunk(p.X(0), len(p.X(0))/p.Rows()) {
		value := float64(logits[s.class])
		if !s.logit {
			value -= logSumOthers(logits, s.class)
		}
		s.values = append(s.values, value)
	}
}

// Backward computes the gradient of the sum of all rows' scores.
func (s *score) Backward(p *nn.Pass) {
	for i := range p.Inputs() {
		clear(p.DX(i))
	}
	x, dx := p.X(0), p.DX(0)
	n := len(x) / p.Rows()
	for i := range dx {
		others := float64(x[i-i%n+s.class]) - s.values[i/n]
		if i%n == s.class {
			dx[i] = 1
		} else if !s.logit {
			dx[i] = float32(-math.Exp(float64(x[i]) - others))
		}
	}
}

// logSumOthers returns the logsumexp of the logits of all classes except the given one, or 0 if there are no others.
// Subtracting it turns a logit into log-odds. A logit alone is meaningless, because softmax ignores any offset that all
// logits share.
func logSumOthers(logits []float32, class int) float64 {
	if len(logits) == 1 {
		return 0
	}
	largest, sum := math.Inf(-1), 0.0
	for i, v := range logits {
		if i != class {
			largest = max(largest, float64(v))
		}
	}
	for i, v := range logits {
		if i != class {
			sum += math.Exp(float64(v) - largest)
		}
	}
	return largest + math.Log(sum)
}
