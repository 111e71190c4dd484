package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/detmath"
)

// rope holds the frequencies of rotary position embeddings, or is nil. Element i of the first
// half of a head and element i of its second half are a point that turns by position*rope[i].
type rope []float32

func fitRope(s *Site, width int) rope {
	theta, divisors := s.Float("rope_theta"), s.Floats("rope_divisors")
	switch {
	case theta == 0:
		return nil
	case theta < 1 || width%2 != 0:
		s.Fail("rope_theta", "needs a base of at least 1 and heads of even width; they are %v and %d", theta, width)
		return nil
	case divisors != nil && len(divisors) != width/2:
		s.Fail("rope_divisors", "has %d numbers; expected %d, one for each frequency", len(divisors), width/2)
		return nil
	}
	return RoPEFrequencies(s.Args, width)
}

// RoPEFrequencies returns the angles per position by which a dot_product_attention layer with
// these fields turns heads of a width: width/2 numbers, or nil without rotary embeddings.
func RoPEFrequencies(fields Args, width int) []float32 {
	theta, divisors := fields.Float("rope_theta"), fields.Floats("rope_divisors")
	if theta == 0 {
		return nil
	}
	r := make(rope, width/2)
	for i := range r {
		frequency := detmath.Exp(-detmath.Log(theta) * float64(i) / float64(len(r)))
		if divisors != nil {
			frequency /= divisors[i]
		}
		r[i] = float32(frequency)
	}
	return r
}

// ropeTables caches cosines and sines, which layers with equal frequencies share.
type ropeTables []ropeTable

type ropeTable struct {
	frequencies rope
	angles      []float32
}

// angles returns a row for each of at least n positions: the cosines, then the sines.
func (all *ropeTables) angles(r rope, n int) []float32 {
	if r == nil {
		return nil
	}
	i := slices.IndexFunc(*all, func(t ropeTable) bool { return slices.Equal(t.frequencies, r) })
	if i < 0 {
		i, *all = len(*all), append(*all, ropeTable{frequencies: r})
	}
	t, half := &(*all)[i], len(r)
	for position := len(t.angles) / (2 * half); position < n; position++ {
		t.angles = slices.Grow(t.angles, 2*half)[:len(t.angles)+2*half]
		row := t.angles[position*2*half:]
		for j, frequency := range r {
			sin, cos := sinCos(float64(float32(float32(position) * frequency)))
			row[j], row[half+j] = float32(cos), float32(sin)
		}
	}
	return t.angles
}

// rotate sets y to the head x, rotated by a row of angles: forwards with direction 1, backwards
// with -1.
func rotate(y, x, angles []float32, direction float32) {
	half := len(y) / 2
	a, b, cos, sin := x[:half], x[half:][:half], angles[:half], angles[half:][:half]
	ya, yb := y[:half], y[half:][:half]
	for i, c := range cos {
		s := float32(direction * sin[i])
		ya[i], yb[i] = float32(a[i]*c)-float32(b[i]*s), float32(b[i]*c)+float32(a[i]*s)
	}
}
