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
	case rotated > width || s.Int("rope_width")%2 != 0:
		s.Fail("rope_width", "is %d; expected an even number up to the width of a head, %d", rotated, width)
	case theta < 1 || rotated%2 != 0:
		s.Fail("rope_theta", "needs a base of at least 1 and heads of even width; they are %v and %d", theta, width)
	case divisors != nil && len(divisors) != rotated/2:
		s.Fail("rope_divisors", "has %d numbers; expected %d, one for each frequency", len(divisors), rotated/2)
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

// ropeTable holds the precomputed cosines and sines of rotary embeddings, each with the shape (positions, width). A
// head x is rotated as x*cos + x'*sin, where x' is x with its two halves swapped.
type ropeTable struct {
	rope
	cos, sin []float32
}

// ropeTables caches the rotary embedding tables of an executor. Layers with identical RoPE settings share one table.
type ropeTables []*ropeTable

// table returns the cached table for r, and extends it to at least n positions. It returns nil if r has no rotary
// embeddings.
func (all *ropeTables) table(r rope, n int) *ropeTable {
	if r.frequencies == nil {
		return nil
	}
	i := slices.IndexFunc(*all, func(t *ropeTable) bool {
		return slices.Equal(t.frequencies, r.frequencies) && t.width == r.width && t.scale == r.scale
	})
	if i < 0 {
		i, *all = len(*all), append(*all, &ropeTable{rope: r})
	}
	t, half, w := (*all)[i], len(r.frequencies), r.width
	for at := len(t.cos); at < n*w; at += w {
		t.cos, t.sin = slices.Grow(t.cos, w)[:at+w], slices.Grow(t.sin, w)[:at+w]
		for j := 2 * half; j < w; j++ {
			t.cos[at+j], t.sin[at+j] = 1, 0
		}
		for j, frequency := range r.frequencies {
			sin, cos := sinCos(float64(float32(float32(at/w) * frequency)))
			sin, cos = sin*r.scale, cos*r.scale
			t.cos[at+j], t.cos[at+half+j] = float32(cos), float32(cos)
			t.sin[at+j], t.sin[at+half+j] = -float32(sin), float32(sin)
		}
	}
	return t
}

// rotate applies rotary embeddings to x in place. The rows of x are one head's vectors at consecutive sequence
// positions, and the argument named first is the position of row 0. If back is set, it rotates in the opposite
// direction, for the backward pass. It overwrites the scratch buffer. If t is nil, it does nothing.
func (t *ropeTable) rotate(eng *tensor.Engine, x, scratch []float32, first int, back bool) {
	if t == nil {
		return
	}
	half, swapped := len(t.frequencies), scratch[:len(x)]
	for at := 0; at < len(x); at += t.width {
		copy(swapped[at:][:half], x[at+half:])
		copy(swapped[at+half:][:half], x[at:])
		clear(swapped[at+2*half : at+t.width])
	}
	eng.Mul(x, x, t.cos[first*t.width:])
	eng.Mul(swapped, swapped, t.sin[first*t.width:])
	if back {
		eng.Sub(x, x, swapped)
	} else {
		eng.Add(x, x, swapped)
	}
}
