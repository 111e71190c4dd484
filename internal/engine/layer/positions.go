package layer

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// positions adds a positional encoding to every position of a sequence: y = x + table. The field offset selects the
// table row for the first position.
//
//	x, y  (B, T, Dim), or packed      table  (Size, Dim)
type positions struct {
	steps, dim, size, offset int
	fixed                    []float32 // fixed is the table of sinusoidal encodings. It is nil if the table is trained.
}

func positionsKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "positions", Class: schema.ClassLayer, Shapes: "(t, n) -> (t, n)", Summary: "positional encoding: adds a vector to each position of a sequence (positions, features)",
			Fields: []schema.Field{
				schema.Word("kind", "learned", []string{"learned", "sinusoidal"}, "`learned` trains the position vectors, and `sinusoidal` uses fixed sine and cosine waves").Nameless(),
				deviationField(usualDeviation),
				schema.Integer("size", 0, "the number of position vectors. By default, there are just enough for the longest input").AtLeast(0).AtMost(1 << 24),
				schema.Integer("offset", 0, "the index of the vector that the first position gets").AtLeast(0).AtMost(1 << 24),
				schema.Field{Name: "skip_token", Type: schema.TypeInteger, Summary: "a token ID, usually padding, that is skipped when positions are " +
					"counted, as in RoBERTa. That token gets the vector at index `offset` - 1. The layer then takes `from: [x, tokens]`"}.AtLeast(0).AtMost(1 << 26),
			}},
		Fit: fitPositions,
	}
}

func fitPositions(s *Site) Fitted {
	if s.Has("skip_token") {
		return fitSkippingPositions(s)
	}
	return fitCountedPositions(s)
}

func fitCountedPositions(s *Site) Fitted {
	in, ok := s.sequence("positions")
	if !ok {
		return Fitted{}
	}
	l := positions{steps: in[0], dim: in[1], offset: s.Int("offset")}
	l.size = cmp.Or(s.Int("size"), l.offset+l.steps)
	if l.size < l.offset+l.steps {
		s.Fail("size", "the layer has vectors for %d positions, but the input may have %d positions; lower the input's maximum length, or raise size", l.size-l.offset, l.steps)
		return Fitted{}
	}
	f := Fitted{Out: in, Sequence: KeepsLength}
	if s.Text("kind") == "sinusoidal" {
		l.fixed = Sinusoids(l.size, l.dim)
	} else {
		f.Params = []Param{{Name: "weight", Shape: []int{l.size, l.dim}, Init: Init{Kind: "normal", Deviation: s.Float("deviation")}}}
		f.KeepInts = []int{l.steps} // This buffer holds the table row of each position, for the backward pass.
	}
	f.Layer = l
	return f
}

// sequence checks that the layer has a single input with the shape (positions, features).
func (s *Site) sequence(kind string) ([]int, bool) {
	in, ok := s.one(kind)
	if !ok {
		return nil, false
	}
	if len(in) != 2 {
		s.Fail("", "%s works on sequences (positions, features), but its input has shape %s", kind, shapes.String(in))
		return nil, false
	}
	return in, true
}

// Sinusoids returns the table of sinusoidal positional encodings, with the shape (steps, dim). In row t, every even
// column i holds sin(t/10000^(i/dim)), and the next column holds the cosine of the same angle. The table is
// bit-identical on all machines.
func Sinusoids(steps, dim int) []float32 {
	table := make([]float32, steps*dim)
	ratio := detmath.Power(root(1e-4, dim), 2) // ratio is the factor between the frequencies of adjacent pairs of columns.
	for i := 0; i < dim; i += 2 {
		frequency := detmath.Power(ratio, i/2)
		for t := range steps {
			sin, cos := sinCos(float64(t) * frequency)
			table[t*dim+i] = float32(sin)
			if i+1 < dim {
				table[t*dim+i+1] = float32(cos)
			}
		}
	}
	return table
}

// root returns the n-th root of x, 0 < x < 1, by bisection.
func root(x float64, n int) float64 {
	low, high := 0.0, 1.0
	for range 200 {
		middle := (low + high) / 2
		if detmath.Power(middle, n) < x {
			low = middle
		} else {
			high = middle
		}
	}
	return high
}

// sinCos returns the sine and cosine of a, which must be at least 0.
func sinCos(a float64) (sin, cos float64) {
	turns := a / (2 * math.Pi)
	part := 2 * (turns - math.Floor(turns)) // part is the angle divided by π, reduced to the range [0, 2).
	if part > 1 {
		part, sin = part-1, -1
	} else {
		sin = 1
	}
	cos = sin * detmath.CosPi(part)
	if part <= 0.5 {
		return sin * detmath.CosPi(0.5-part), cos
	}
	return sin * detmath.CosPi(part-0.5), cos
}

func (l positions) Forward(p *Pass) {
	table := l.fixed
	if table == nil {
		table = p.Param(0)
	}
	x, y, table := p.X(0), p.Y(), table[(l.offset+p.cache(0).Past)*l.dim:]
	for r := range p.Rows() {
		start, n := p.span(r)
		p.Engine().Add(y[start*l.dim:][:n*l.dim], x[start*l.dim:][:n*l.dim], table[p.removed(r)*l.dim:][:n*l.dim])
	}
}

func (l positions) Backward(p *Pass) {
	switch {
	case l.fixed != nil:
	case p.Offsets() == nil && l.size == l.steps:
		p.Engine().ColSumLanes(p.Grad(0), p.DY(), l.steps*l.dim, p.LaneRows(1))
	default:
		rows := p.KeepInts(0)
		for r := range p.Rows() {
			start, n := p.span(r)
			for i := range n {
				rows[start+i] = int32(l.offset + p.removed(r) + i)
			}
		}
		p.Engine().ScatterAddLanes(p.Grad(0), p.DY(), rows[:len(p.DY())/l.dim], l.dim, l.size*l.dim, p.LanePositions())
	}
	p.addDY(0)
}

func (positions) Continues() bool { return true }
func (positions) CacheSize() int  { return 0 }
func (positions) KeepsDY() bool   { return true }
func (positions) Passes(int) bool { return true }
func (positions) Adds() bool      { return true }
