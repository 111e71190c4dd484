package nn

import "github.com/lockstep-ml/lockstep/internal/base/detmath"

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

// fill sets every row of angles to the cosines, then the sines, of a position, starting at first.
func (r rope) fill(angles []float32, first int) {
	for t, half := first, len(r); half > 0 && len(angles) > 0; t, angles = t+1, angles[2*half:] {
		for i, frequency := range r {
			sin, cos := sinCos(float64(float32(float32(t) * frequency)))
			angles[i], angles[half+i] = float32(cos), float32(sin)
		}
	}
}

// rotate turns x (positions, heads, width) forwards, with direction 1, or backwards, with -1.
func (r rope) rotate(x, angles []float32, heads int, direction float32) {
	half := len(r)
	for row := 0; half > 0 && len(x) > 0; row, x = row+1, x[2*half:] {
		at := angles[row/heads*2*half:]
		a, b, cos, sin := x[:half], x[half:][:half], at[:half], at[half:][:half]
		for i, c := range cos {
			s := float32(direction * sin[i])
			a[i], b[i] = float32(a[i]*c)-float32(b[i]*s), float32(b[i]*c)+float32(a[i]*s)
		}
	}
}
