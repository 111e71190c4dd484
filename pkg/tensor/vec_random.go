package tensor

import "github.com/lockstep-ml/lockstep/internal/numerics/philox"

// DropoutMask fills dst with a dropout mask. The argument "keep" is the probability that an element is kept. Kept
// elements are 1/keep, and the others are 0. Element i is kept if word base+i of the random stream, read as a 24-bit
// fraction in [0, 1), is less than that probability.
func (e *Engine) DropoutMask(dst []float32, keep float32, s philox.Stream, base uint64) {
	j := &e.maskJob
	*j = maskJob{dst: dst, keep: keep, stream: s, base: base}
	j.step = blocksOf(len(dst), threadsFor(len(dst), e.k.rowPart, e.threads))
	e.pool.run(j, blocksOf(len(dst), j.step))
	*j = maskJob{}
}

// maskJob generates a dropout mask. Threads divide the elements.
type maskJob struct {
	dst    []float32
	keep   float32
	stream philox.Stream
	base   uint64
	step   int
}

func (j *maskJob) part(w *worker, part int) {
	end := min((part+1)*j.step, len(j.dst))
	for i := part * j.step; i < end; i += wordChunk {
		v := w.randomArgs(j.dst[i:min(i+wordChunk, end)], j.stream, j.base+uint64(i))
		v.s0, v.s1 = bits(j.keep), bits(1/j.keep)
		w.k.opKeep(v)
	}
}

// Uniform fills dst with uniformly distributed values. It sets dst[i] to lo + (hi-lo)*u, where u in [0, 1) comes from
// word base+i of the random stream.
func (e *Engine) Uniform(dst []float32, lo, hi float32, s philox.Stream, base uint64) {
	w := e.pool.workers[0]
	for i := 0; i < len(dst); i += wordChunk {
		to := dst[i:min(i+wordChunk, len(dst))]
		v := w.randomArgs(to, s, base+uint64(i))
		v.s0, v.s1 = bits(hi-lo), bits(lo)
		e.k.opUniform(v)
	}
}

// Normal fills dst with normally distributed values, using the Box-Muller transform. For the elements 2j and 2j+1, word
// base+2j of the random stream gives the radius, and word base+2j+1 the angle.
func (e *Engine) Normal(dst []float32, mean, deviation float32, s philox.Stream, base uint64) {
	w := e.pool.workers[0]
	for i := 0; i < len(dst); i += wordChunk {
		n := min(wordChunk, len(dst)-i)
		words := w.words(n+n%2, s, base+uint64(i))
		for j := 0; j < n; j += 2 {
			// Use 1-u, which lies in (0, 1], so that the logarithm is finite.
			radius := sqrt32(-2 * log32(1-unit(words[j])))
			sin, cos := sincosTurn(unit(words[j+1]))
			dst[i+j] = fma32(deviation, radius*cos, mean)
			if j+1 < n {
				dst[i+j+1] = fma32(deviation, radius*sin, mean)
			}
		}
	}
}

// wordChunk is the number of random words to generate at once. This many words stay in L1.
const wordChunk = 2048

// randomArgs generates one random word per element of dst, starting at word base of the stream. It returns kernel
// arguments with these words as the input and dst as the output.
func (w *worker) randomArgs(dst []float32, s philox.Stream, base uint64) *vector {
	words := w.words(len(dst), s, base)
	v := w.resetVec(len(dst))
	v.p, v.x = start(dst), start(words)
	return v
}

// words returns n consecutive 32-bit words of the random stream s, starting at the given index. The result is valid
// until the next call.
func (w *worker) words(n int, s philox.Stream, base uint64) []uint32 {
	const each = 32 // One round of the kernel generates 8 blocks of 4 words.
	skip := int(base % 4)
	rounds := (skip + n + each - 1) / each
	if len(w.random) < rounds*each {
		w.random = make([]uint32, rounds*each)
	}
	v := w.resetVec(rounds)
	v.p, v.s2 = start(w.random), base/4
	v.s0, v.s1, v.s3, v.s4 = uint64(s.Key[0]), uint64(s.Key[1]), uint64(s.Step[0]), uint64(s.Step[1])
	if v.s2>>32 == (v.s2+uint64(8*rounds))>>32 {
		w.k.philox(v)
	} else {
		// The low 32 bits of the counter overflow within this call, so use the Go version, which handles the carry.
		v.philox()
	}
	return w.random[skip : skip+n]
}

// unit converts the 24 high bits of w to a number in [0, 1).
func unit(w uint32) float32 { return float32(float32(w>>8) * 0x1p-24) }

// sincosTurn returns the sine and cosine of the angle 2π*u, for 0 <= u < 1.
func sincosTurn(u float32) (sin, cos float32) {
	const turn = 6.28318530717958647692
	q := int(float32(u*4) + 0.5) // Reduce the angle by the nearest multiple of a quarter turn.
	x := float32(turn * (u - float32(float32(q)*0.25)))
	z := float32(x * x)
	sin = fma32(z, 1.0/362880, -1.0/5040)
	sin = fma32(sin, z, 1.0/120)
	sin = fma32(sin, z, -1.0/6)
	sin = fma32(float32(sin*z), x, x)
	cos = fma32(z, 1.0/40320, -1.0/720)
	cos = fma32(cos, z, 1.0/24)
	cos = fma32(cos, z, -0.5)
	cos = fma32(cos, z, 1)
	switch q % 4 {
	case 1:
		return cos, -sin
	case 2:
		return -sin, -cos
	case 3:
		return -cos, sin
	}
	return sin, cos
}
