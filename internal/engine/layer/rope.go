package layer

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// rope describes rotary position embeddings (RoPE). With n frequencies, elements i and n+i of a head form a 2-D point.
// That point is rotated by the angle position*frequencies[i] and multiplied by scale. Elements from index 2n on are
// left unchanged.
type rope struct {
	// frequencies holds the angle per position for each rotated pair of elements. It is nil if the layer has no rotary
	// embeddings.
	frequencies []float32
	width       int // width is the number of elements in a head.
	scale       float64
}

func fitRope(s *Site, width int) rope {
	theta, divisors, rotated := s.Float("rope_theta"), s.Floats("rope_divisors"), cmp.Or(s.Int("rope_width"), width)
	switch {
	case theta == 0:
	case rotated > width:
		s.Fail("rope_width", "rope_width (%d) is larger than an attention head, which has %d features; lower it", rotated, width)
	case s.Int("rope_width")%2 != 0:
		s.Fail("rope_width", "rope_width (%d) is odd, but rotary embeddings rotate pairs of features; use an even number up to %d", rotated, width)
	case theta < 1:
		s.Fail("rope_theta", "the base of the rotary embeddings is %v, but it must be at least 1; a common value is 10000", theta)
	case rotated%2 != 0:
		s.Fail("rope_theta", "each attention head has %d features, but rotary embeddings need an even number; change the number of heads or of features", width)
	case divisors != nil && len(divisors) != rotated/2:
		s.Fail("rope_divisors", "the list has %d numbers, but it needs %d, one for each pair of features that a head rotates", len(divisors), rotated/2)
	default:
		return rope{RoPEFrequencies(s.Args, width), width, cmp.Or(s.Float("rope_scale"), 1)}
	}
	return rope{}
}

// RoPEFrequencies returns the rotary embedding frequencies of a dot_product_attention layer with the given fields and
// head width. There is one frequency, in radians per position, for each rotated pair of elements. It returns nil if the
// layer has no rotary embeddings.
func RoPEFrequencies(fields schema.Args, width int) []float32 {
	theta, divisors := fields.Float("rope_theta"), fields.Floats("rope_divisors")
	if theta == 0 {
		return nil
	}
	r := make([]float32, cmp.Or(fields.Int("rope_width"), width)/2)
	for i := range r {
		frequency := detmath.Exp(-detmath.Log(theta) * float64(i) / float64(len(r)))
		if divisors != nil {
			frequency /= divisors[i]
		}
		r[i] = float32(frequency)
	}
	return r
}

// ropeTable holds the precomputed cosines and sines of rotary embeddings. Each table has a row for each position, with
// an element for each frequency. A row of sin then repeats its elements negated, for the backward pass.
type ropeTable struct {
	rope
	cos, sin []float32
}

// ropeTables caches the rotary embedding tables of an executor. Layers with identical RoPE settings share one table.
type ropeTables []*ropeTable

// table returns the cached table for r, and extends it to at least the given number of positions. It returns nil if
// r has no rotary embeddings.
func (all *ropeTables) table(r rope, positions int) *ropeTable {
	if r.frequencies == nil {
		return nil
	}
	i := slices.IndexFunc(*all, func(t *ropeTable) bool {
		return slices.Equal(t.frequencies, r.frequencies) && t.width == r.width && t.scale == r.scale
	})
	if i < 0 {
		i, *all = len(*all), append(*all, &ropeTable{rope: r})
	}
	t, n := (*all)[i], len(r.frequencies)
	for position := len(t.cos) / n; position < positions; position++ {
		for _, frequency := range r.frequencies {
			sin, cos := sinCos(float64(float32(float32(position) * frequency)))
			t.cos, t.sin = append(t.cos, float32(cos*r.scale)), append(t.sin, float32(sin*r.scale))
		}
		for _, sin := range t.sin[2*position*n:] {
			t.sin = append(t.sin, -sin)
		}
	}
	return t
}

// rotate applies rotary embeddings to x in place. The rows of x are one head's vectors at consecutive sequence
// positions, and the argument named first is the position of row 0. If back is set, it rotates in the opposite
// direction, for the backward pass. If t is nil, it does nothing.
func (t *ropeTable) rotate(eng *tensor.Engine, x []float32, first int, back bool) {
	if t == nil {
		return
	}
	n := len(t.frequencies)
	cos, sin := tensor.Strided{X: t.cos[first*n:], Step: n}, tensor.Strided{X: t.sin[2*first*n:], Step: 2 * n}
	if back {
		sin = sin.From(n)
	}
	eng.RotateStrided(tensor.Strided{X: x, Step: t.width}, cos, sin, len(x)/t.width, n)
}
