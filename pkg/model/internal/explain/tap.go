package explain

import (
	"math"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Names that only networks of this package have.
const (
	tapPrefix  = "explained"
	recipeKind = "explain"
)

// tapName returns the kind of a tap, and the name of its layer.
func tapName(i int) string { return tapPrefix + strconv.Itoa(i) }

// tap is a layer that passes a value on and keeps it with its gradient. With walk set, row r
// of Steps is on the way from the baseline, which is the last row, to what it is.
type tap struct {
	after  int // the number of the layer whose output passes; -1 for the record
	column int // the token whose vector passes; -1 for those of all tokens
	walk   bool
	shape  []int
	// patches is the height and width of the grid, if the value is a class token and the patches of an image.
	patches []int
	x, dy   []float32 // of all rows
}

func (t *tap) kind(name string) nn.LayerKind {
	return nn.LayerKind{Entry: nn.Entry{Name: name}, Fit: func(s *nn.Site) nn.Fitted {
		t.shape = slices.Clone(s.In[0].Shape)
		return nn.Fitted{Layer: t, Out: t.shape, Params: []nn.Param{{Name: "unused", Shape: []int{1}}}}
	}}
}

// Forward passes the value on, or places between it and the baseline.
func (t *tap) Forward(p *nn.Pass) {
	t.x = append(t.x[:0], p.X(0)...)
	y := p.Y()
	copy(y, t.x)
	if !t.walk || p.Rows() != Steps+1 {
		return
	}
	n := len(y) / p.Rows()
	base := t.x[Steps*n:]
	for r := range Steps {
		share := (float32(r) + 0.5) / Steps
		for i := range n {
			y[r*n+i] = base[i] + float32(share*(t.x[r*n+i]-base[i]))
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

// effects returns the integrated gradients of the value.
func (t *tap) effects() []float64 {
	n := len(t.x) / (Steps + 1)
	out := make([]float64, n)
	for i := range out {
		for r := range Steps {
			out[i] += float64(float64(t.dy[r*n+i]) / Steps)
		}
		out[i] *= float64(t.x[i]) - float64(t.x[Steps*n+i])
	}
	return out
}

// outputs is a recipe whose loss is the explained output: the only one of the network, or the
// log-odds of one class against the others.
type outputs struct{ output int }

func (o *outputs) kind() nn.RecipeKind {
	return nn.RecipeKind{Entry: nn.Entry{Name: recipeKind}, Fit: func(s *nn.RecipeSite) nn.FittedRecipe {
		return nn.FittedRecipe{Recipe: o, Input: nn.Value{Shape: s.Data.Shape, Tokens: s.Data.Tokens}, Target: s.Data.Target}
	}}
}

// Step computes the gradient of the output.
func (o *outputs) Step(s *nn.Step) {
	model := s.Network(0)
	y := model.Forward(s.X())
	g := model.Gradient()
	n := len(y) / s.Rows()
	for r := range s.Rows() {
		logOddsGradient(g[r*n:][:n], y[r*n:][:n], o.output)
	}
	model.Backward()
}

// logOddsGradient sets g to the gradient of logits[class] - logsumexp(other logits). A logit
// by itself means nothing, because softmax ignores what all of them have in common.
func logOddsGradient(g, logits []float32, class int) {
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
	for i, v := range logits {
		g[i] = 1
		if i != class {
			g[i] = float32(-math.Exp(float64(v)-largest) / sum)
		}
	}
}
