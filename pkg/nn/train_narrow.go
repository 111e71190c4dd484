package nn

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// narrowSums holds what a trainer needs for sums of 8 or 16 bits.
//
// The gradient of each lane is then rounded at random to whole multiples of a step that all
// ranks know: a fraction of the largest gradients of the last steps, which the exponent
// follows. Larger values are cut. What a lane adds depends on the lane alone, and the sum of
// all lanes always fits, so it does not matter who computes them.
//
// With local steps, the same happens to how far each lane has moved in a round.
type narrowSums struct {
	bits     int
	words    []int32           // the packed sums of all buckets
	rounding []tensor.Rounding // per parameter
	streams  []philox.Stream   // per local lane
}

// allocateNarrow makes the sums of a step or of a round. It returns nil if they have 32 bits.
func (g *gradient) allocateNarrow(mem *tensor.Arena) *narrowSums {
	p := g.plan
	if !p.spec.narrow() {
		return nil
	}
	s := &narrowSums{
		bits:     p.spec.GradientBits,
		words:    mem.Int32(packedLen(p.trained, p.spec.GradientBits)),
		rounding: make([]tensor.Rounding, len(p.params)),
		streams:  make([]philox.Stream, g.maxLanes),
	}
	for i := range s.rounding {
		s.rounding[i] = tensor.Rounding{Limit: p.limit(i), Base: uint64(i) << 32}
		if p.narrowSteps() {
			g.views[i].Round = &s.rounding[i]
		}
	}
	if p.narrowSteps() {
		g.narrow = s
	} else {
		g.outer = s
	}
	return s
}

// draw chooses the random numbers for the lanes of a batch.
func (s *narrowSums) draw(seed uint64, b *Batch) {
	for i, lane := range b.Lanes {
		s.streams[i] = philox.New(seed, philox.Round, b.Epoch, b.Step, lane)
	}
}

// bucket returns the words for elements from to to of the flat gradient.
func (s *narrowSums) bucket(from, to int) []int32 {
	return s.words[from*s.bits/32:][:packedLen(to-from, s.bits)]
}

// pack fills bucket i with the sums of the local lanes. Without narrow sums, s is nil, and the
// bucket already holds them.
func (s *narrowSums) pack(g *gradient, i int) {
	if s != nil {
		g.pack(g.buckets[i].Int, g.ints[i*bucketSize:g.ends[i]], s.bits)
	}
}

// unpack sets the gradient to the sums in the buckets, if s is not nil.
func (s *narrowSums) unpack(g *gradient) {
	for i := range g.buckets {
		if s != nil {
			g.unpack(g.ints[i*bucketSize:g.ends[i]], g.buckets[i].Int, s.bits)
		}
	}
}

// packedLen returns the number of words for n sums of 4, 8 or 16 bits.
func packedLen(n, bits int) int {
	if bits == 4 {
		n, bits = (n+1)/2, 8
	}
	return tensor.PackedLen(n, bits)
}

// pack packs sums, which it may change. Two of 4 bits share a byte as a + 16*b, which ranks can
// add as well as a and b.
func (g *gradient) pack(dst, sums []int32, bits int) {
	if bits == 4 {
		half := (len(sums) + 1) / 2
		for i, b := range sums[half:] {
			sums[i] += 16 * b
		}
		sums, bits = sums[:half], 8
	}
	g.eng.PackInts(dst, sums, bits)
}

// unpack does the opposite of pack.
func (g *gradient) unpack(sums, from []int32, bits int) {
	if bits != 4 {
		g.eng.UnpackInts(sums, from, bits)
		return
	}
	half := (len(sums) + 1) / 2
	g.eng.UnpackInts(sums[:half], from, 8)
	for i := range sums[half:] {
		a := (sums[i]+8)&15 - 8
		sums[i], sums[half+i] = a, (sums[i]-a)>>4
	}
}

// reach returns the largest number that a lane adds of x, when numbers are rounded to limit
// steps. If there are few, larger numbers are cut, so that a step is no longer than the standard
// deviation of the numbers that are not 0, if they are normally distributed.
func (g *gradient) reach(x []float32, limit int) float32 {
	top := g.eng.MaxAbs(x)
	if top == 0 {
		return 0
	}
	sum, squares := 0.0, 0.0
	for _, v := range x {
		sum += math.Abs(float64(v))
		squares += float64(float64(v) * float64(v))
	}
	return min(top, float32(0.8*float64(limit)*squares/sum))
}
