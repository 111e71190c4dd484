package explain

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// tap is a layer that passes a value on and keeps it with its gradient. With places, the rows are
// copies of one record, and row r is moved to places[r] on the line from base (0) to the record (1).
type tap struct {
	after   string // the layer or the input whose value passes
	feature int    // the input that the value is made of
	column  int    // the token whose vector passes; -1 for those of all tokens
	shape   []int
	// patches is the height and width of the grid, if the value is a class token and the patches of an image.
	patches []int

	places []float64
	base   []float32 // of one record
	x, dy  []float32 // of all rows
}

func (t *tap) kind(name string) nn.LayerKind {
	return nn.Positionwise(nn.LayerKind{Entry: nn.Entry{Name: name}, Fit: func(s *nn.Site) nn.Fitted {
		t.shape = slices.Clone(s.In[0].Shape)
		return nn.Fitted{Layer: t, Out: t.shape, Params: []nn.Param{{Name: "unused", Shape: []int{1}}}}
	}})
}

// Forward passes the value on, or places between it and the baseline.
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

// Backward keeps the gradient.
func (t *tap) Backward(p *nn.Pass) {
	t.dy = append(t.dy[:0], p.DY()...)
	if dx := p.DX(0); dx != nil {
		clear(dx)
	}
}

// addSlopes adds, for each part of the input, the derivative of row r's score along the line.
func (t *tap) addSlopes(parts []float64, r int) {
	for i, base := range t.base {
		part := t.column
		if part < 0 {
			part = i * len(parts) / len(t.base)
		}
		parts[part] += float64(float64(t.dy[r*len(t.base)+i]) * (float64(t.x[i]) - float64(base)))
	}
}

// score is the last layer, and the recipe that differentiates it. It is the explained number: the
// only one of its first input, or the log-odds of one class against the others.
type score struct {
	class  int
	logit  bool      // the outputs are independent, so the score is that of the class alone
	values []float64 // of the rows of the last batch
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

// Forward computes values, which take the place of the layer's output.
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

// Backward computes the gradient of the sum of values.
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

// logSumOthers returns the logsumexp of the logits of the other classes, or 0 if there are none. A
// logit by itself means nothing, because softmax ignores what all of them have in common.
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
