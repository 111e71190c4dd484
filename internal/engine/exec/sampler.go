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
	if !(c.Temperature >= 0) || math.IsInf(c.Temperature, 0) || c.TopK < 0 || !(c.TopP >= 0 && c.TopP <= 1) ||
		!(c.RepetitionPenalty >= 0) || math.IsInf(c.RepetitionPenalty, 0) || c.First < 0 || int(c.First) >= tokens {
		return fmt.Errorf("nn: invalid choice %+v", c)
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

	y []float32
	// heap holds the tokens that have not been sorted yet. ranked holds the sorted tokens, the likeliest first.
	heap, ranked []int32
	weights      []float64 // per token: its unnormalized probability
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
	if err := s.load(y); err != nil {
		return 0, err
	}
	best := s.log(y[s.rank(0)])
	if math.IsInf(best, 0) {
		return 0, fmt.Errorf("the model's output is %v for the likeliest token", best)
	}
	draw := s.draw()
	if s.Temperature == 0 {
		return s.rank(0), nil
	}
	if len(s.weights) < len(y) {
		s.weights = make([]float64, len(y))
	}
	n, sum := len(y)-int(s.First), 0.0
	limited := s.TopK > 0 && s.TopK < n
	if limited {
		n = s.TopK
	}
	for i := range n {
		token := s.First + int32(i)
		if limited {
			token = s.rank(i)
		}
		s.weights[token] = detmath.Exp((s.log(y[token]) - best) / s.Temperature)
		sum += s.weights[token]
	}
	if s.TopP > 0 && s.TopP < 1 {
		n, sum = s.prefix(n, math.Nextafter(s.TopP*sum, 0))
	}
	n, _ = s.prefix(n, draw*sum)
	return s.rank(n - 1), nil
}

// prefix adds up the unnormalized probabilities of the tokens, from the likeliest down, until the sum exceeds the
// limit. It returns the number of tokens taken and that sum. It takes at most n tokens, and never a token of
// probability 0.
func (s *Sampler) prefix(n int, limit float64) (count int, sum float64) {
	for ; count < n && sum <= limit && s.weights[s.rank(count)] > 0; count++ {
		sum += s.weights[s.rank(count)]
	}
	return count, sum
}

// load builds the heap of candidate tokens from the model's output y. For greedy decoding, the heap holds only the
// likeliest token.
func (s *Sampler) load(y []float32) error {
	s.y, s.heap, s.ranked = y, s.heap[:0], s.ranked[:0]
	for i := s.First; int(i) < len(y); i++ {
		if math.IsNaN(float64(y[i])) {
			return errors.New("the model's output is NaN for a token")
		}
		switch {
		case s.Temperature > 0 || i == s.First:
			s.heap = append(s.heap, i)
		case y[i] > y[s.heap[0]]:
			s.heap[0] = i
		}
	}
	for i := len(s.heap)/2 - 1; i >= 0; i-- {
		s.siftDown(i)
	}
	return nil
}

// rank returns the i-th likeliest token, counted from 0. Among equally likely tokens, the lower id comes first.
func (s *Sampler) rank(i int) int32 {
	for len(s.ranked) <= i {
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
