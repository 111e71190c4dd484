package exec

import (
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// errNotFinite means that no token can be chosen, because the output has a NaN or its largest value is infinite.
var errNotFinite = errors.New("the model's output is NaN or infinite, so its weights are probably damaged or its training diverged. " +
	"Copy or download the model again, or train it with a lower learning rate")

// Choice holds the sampling settings that determine how the next token of a text is chosen from the model's output.
type Choice struct {
	// Temperature divides the log-probabilities. Values below 1 favor likely tokens, and 0 always takes the likeliest
	// token.
	Temperature float64
	// TopK restricts the choice to this number of the likeliest tokens. 0 allows all tokens.
	TopK int
	// Seed determines the random choices.
	Seed uint64
	// First is the lowest token id that may be chosen.
	First int32
	// TopP enables nucleus sampling. Of the tokens that TopK allows, it keeps only the likeliest ones that together
	// have this probability. 0 and 1 keep all tokens.
	TopP float64
	// RepetitionPenalty discourages tokens that already occur in the text, as in Hugging Face transformers. Their
	// positive logits are divided by it, and their negative logits are multiplied by it. 0 and 1 have no effect.
	RepetitionPenalty float64
}

// CheckChoice returns an error if the sampling settings are invalid for a vocabulary of the given number of tokens.
func CheckChoice(c Choice, tokens int) error {
	const prefix = "nn: the sampling settings are out of range: "
	switch {
	case !(c.Temperature >= 0) || math.IsInf(c.Temperature, 0):
		return fmt.Errorf(prefix+"the temperature is %v, but it must be finite and at least 0", c.Temperature)
	case c.TopK < 0:
		return fmt.Errorf(prefix+"top-k is %d, but it must be at least 0", c.TopK)
	case !(c.TopP >= 0 && c.TopP <= 1):
		return fmt.Errorf(prefix+"top-p is %v, but it must be from 0 to 1", c.TopP)
	case !(c.RepetitionPenalty >= 0) || math.IsInf(c.RepetitionPenalty, 0):
		return fmt.Errorf(prefix+"the repetition penalty is %v, but it must be finite and at least 0", c.RepetitionPenalty)
	case c.First < 0 || int(c.First) >= tokens:
		return fmt.Errorf(prefix+"the option First is %d, but it must be a token id from 0 to %d", c.First, tokens-1)
	}
	return nil
}

// Sampler chooses the next token from a model's output. It sorts the tokens lazily with a heap, only as far as each
// choice requires. Choosing the k-th likeliest token costs O(vocabulary + k log vocabulary).
type Sampler struct {
	Choice
	softmax bool   // the model's outputs are probabilities, not logits
	drawn   uint64 // number of tokens chosen

	seen      map[int32]bool // the tokens that occur in the text; nil without a repetition penalty
	penalized []float32

	y    []float32
	best float64 // the largest result of the method log for y
	// ranked holds the sorted tokens, the likeliest first. heap holds the other tokens whose output is at least floor.
	heap, ranked []int32
	floor        float32
}

// NewSampler returns a sampler that chooses tokens to continue text, from the output of the model p.
func NewSampler(p *graph.Plan, c Choice, text []int32) Sampler {
	s := Sampler{Choice: c, softmax: layer.IsSoftmax(p.Nodes[p.Nets[0].To-1].Layer)}
	if c.RepetitionPenalty != 0 && c.RepetitionPenalty != 1 {
		s.seen = map[int32]bool{}
		for _, token := range text {
			s.seen[token] = true
		}
	}
	return s
}

// Choose returns the next token. y holds the model's logit or probability for each token of the vocabulary.
func (s *Sampler) Choose(y []float32) (int32, error) {
	if s.seen == nil {
		return s.choose(y)
	}
	token, err := s.choose(s.penalize(y))
	s.seen[token] = true
	return token, err
}

// penalize returns a copy of y with the repetition penalty applied. If y holds probabilities, their logarithms are
// treated as the logits.
func (s *Sampler) penalize(y []float32) []float32 {
	s.penalized = append(s.penalized[:0], y...)
	for token := range s.seen {
		switch penalty := float32(s.RepetitionPenalty); {
		case token < 0 || int(token) >= len(y):
		case s.softmax:
			s.penalized[token] = float32(detmath.Exp(s.log(y[token]) * s.RepetitionPenalty))
		case y[token] < 0:
			s.penalized[token] *= penalty
		default:
			s.penalized[token] /= penalty
		}
	}
	return s.penalized
}

func (s *Sampler) choose(y []float32) (int32, error) {
	likeliest, top := s.First, y[s.First]
	for i, v := range y[s.First:] {
		if v <= top { // Nearly all tokens need only this comparison, which is false for NaN.
			continue
		}
		if math.IsNaN(float64(v)) {
			return 0, errNotFinite
		}
		likeliest, top = s.First+int32(i), v
	}
	s.y, s.best = y, s.log(top)
	if math.IsInf(s.best, 0) {
		return 0, errNotFinite
	}
	draw := s.draw()
	if s.Temperature == 0 {
		return likeliest, nil
	}

	s.ranked = s.ranked[:0]
	s.fillHeap(top-likelyRange, float32(math.Inf(1)))
	return s.sample(draw), nil
}

// likelyRange is the largest distance from the largest logit at which a token starts in the heap. The choice rarely
// falls on the others, which are nearly all of a large vocabulary. The value affects only the speed.
const likelyRange = 10

// sample returns the token on which a random number from [0, 1) falls.
func (s *Sampler) sample(draw float64) int32 {
	n, total := len(s.y)-int(s.First), 0.0
	if s.TopK > 0 && s.TopK < n {
		for i := range s.TopK {
			total += s.weight(s.rank(i))
		}
		return s.pick(s.TopK, total, draw)
	}

	// The total of all weights is expensive, because it must be bit-identical on every machine. But a larger total never
	// selects a likelier token. If a lower and an upper bound select the same token, the exact total does too.
	low, high := s.boundTotal()
	if token := s.pick(n, low, draw); token == s.pick(n, high, draw) {
		return token
	}
	for i := range n {
		total += s.weight(s.First + int32(i))
	}
	return s.pick(n, total, draw)
}

// weight returns the unnormalized probability of a token, which is 1 for the likeliest.
func (s *Sampler) weight(token int32) float64 {
	return detmath.Exp((s.log(s.y[token]) - s.best) / s.Temperature)
}

// boundTotal returns a lower and an upper bound of the sum of the weights of all tokens. The bounds may differ between
// machines.
func (s *Sampler) boundTotal() (low, high float64) {
	// A weight below exp(negligible) is less than 2e-11 of the total, which is at least 1. Rounding errors are far
	// smaller than that, so errorPerToken covers both.
	const negligible, errorPerToken = -25, 1e-10
	sum := 0.0
	for _, v := range s.y[s.First:] {
		if x := (s.log(v) - s.best) / s.Temperature; x > negligible {
			sum += math.Exp(x)
		}
	}
	margin := float64(sum * errorPerToken * float64(len(s.y)))
	return sum - margin, sum + margin
}

// pick returns the token on which draw falls among the n likeliest tokens, whose weights have the given total.
func (s *Sampler) pick(n int, total, draw float64) int32 {
	if s.TopP > 0 && s.TopP < 1 {
		n, total = s.prefix(n, math.Nextafter(s.TopP*total, 0))
	}
	n, _ = s.prefix(n, draw*total)
	return s.rank(n - 1)
}

// prefix adds up the weights of the tokens, from the likeliest down, until the sum exceeds the limit. It returns the
// number of tokens taken and that sum. It takes at most n tokens, and never a token of probability 0.
func (s *Sampler) prefix(n int, limit float64) (count int, sum float64) {
	for ; count < n && sum <= limit; count++ {
		weight := s.weight(s.rank(count))
		if weight == 0 {
			break
		}
		sum += weight
	}
	return count, sum
}

// fillHeap builds the heap from the tokens whose outputs lie in the range [floor, ceiling).
func (s *Sampler) fillHeap(floor, ceiling float32) {
	s.heap, s.floor = s.heap[:0], floor
	for i, v := range s.y[s.First:] {
		if v >= floor && v < ceiling {
			s.heap = append(s.heap, s.First+int32(i))
		}
	}
	for i := len(s.heap)/2 - 1; i >= 0; i-- {
		s.siftDown(i)
	}
}

// rank returns the i-th likeliest token, counted from 0. Among equally likely tokens, the lower id comes first.
func (s *Sampler) rank(i int) int32 {
	for len(s.ranked) <= i {
		if len(s.heap) == 0 {
			s.fillHeap(float32(math.Inf(-1)), s.floor)
		}
		last := len(s.heap) - 1
		s.ranked = append(s.ranked, s.heap[0])
		s.heap[0], s.heap = s.heap[last], s.heap[:last]
		s.siftDown(0)
	}
	return s.ranked[i]
}

func (s *Sampler) siftDown(i int) {
	h, y := s.heap, s.y
	for {
		top := i
		for child := 2*i + 1; child < min(2*i+3, len(h)); child++ {
			if a, b := h[child], h[top]; y[a] > y[b] || y[a] == y[b] && a < b {
				top = child
			}
		}
		if top == i {
			return
		}
		h[i], h[top], i = h[top], h[i], top
	}
}

// log returns the logarithm of a token's probability, up to a constant, from the model's
// output y.
func (s *Sampler) log(y float32) float64 {
	switch {
	case !s.softmax:
		return float64(y)
	case y > 0:
		return detmath.Log(float64(y))
	}
	return objective.Never
}

// draw returns the next random number in [0, 1), with 53 random bits.
func (s *Sampler) draw() float64 {
	w := philox.New(s.Seed, philox.Tokens, 0, 0, 0).Block(s.drawn)
	s.drawn++
	return float64(uint64(w[0])<<21|uint64(w[1])>>11) * 0x1p-53
}
