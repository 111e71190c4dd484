package exec

import (
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
)

// Choice says how the next token of a text is chosen from the model's output.
type Choice struct {
	// Temperature divides the logarithms of the probabilities. Below 1 it favours likely
	// tokens; 0 always takes the likeliest.
	Temperature float64
	// TopK considers only that many of the likeliest tokens; 0 considers all.
	TopK int
	// Seed decides the random choices.
	Seed uint64
	// First is the lowest token that may be chosen.
	First int32
	// TopP considers, of the tokens that TopK leaves, only the likeliest that together have this
	// probability (nucleus sampling); 0 and 1 consider all.
	TopP float64
	// RepetitionPenalty divides the positive logits of the tokens in the text so far, and multiplies the
	// negative ones, as in transformers; 0 and 1 change nothing.
	RepetitionPenalty float64
}

// CheckChoice checks a choice for a vocabulary of that size.
func CheckChoice(c Choice, tokens int) error {
	if !(c.Temperature >= 0) || math.IsInf(c.Temperature, 0) || c.TopK < 0 || !(c.TopP >= 0 && c.TopP <= 1) ||
		!(c.RepetitionPenalty >= 0) || math.IsInf(c.RepetitionPenalty, 0) || c.First < 0 || int(c.First) >= tokens {
		return fmt.Errorf("nn: invalid choice %+v", c)
	}
	return nil
}

// Sampler chooses tokens. It ranks them with a heap, and only as far as a choice needs: a token of
// rank k costs O(vocabulary + k log vocabulary).
type Sampler struct {
	Choice
	softmax bool   // the model's outputs are probabilities, not logits
	drawn   uint64 // number of tokens chosen

	seen      map[int32]bool // the tokens of the text; nil without a repetition penalty
	penalized []float32

	y            []float32
	heap, ranked []int32   // the tokens without a rank yet, and the others, the likeliest first
	weights      []float64 // per token: its probability, up to a factor
}

// NewSampler returns a sampler for the output of a model that continues a text.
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

// Choose chooses a token by the model's output for each.
func (s *Sampler) Choose(y []float32) (int32, error) {
	if s.seen == nil {
		return s.choose(y)
	}
	token, err := s.choose(s.penalize(y))
	s.seen[token] = true
	return token, err
}

// penalize returns a copy of y with the repetition penalty. Probabilities count as the logits that their logarithms are.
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

// prefix returns the smallest number of the n likeliest tokens whose weights exceed a limit, and
// their sum. It never includes a token of weight 0.
func (s *Sampler) prefix(n int, limit float64) (count int, sum float64) {
	for ; count < n && sum <= limit && s.weights[s.rank(count)] > 0; count++ {
		sum += s.weights[s.rank(count)]
	}
	return count, sum
}

// load builds the heap. A greedy choice needs only the likeliest token in it.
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

// rank returns the token of rank i. Of equally likely tokens the lower comes first.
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

// draw returns a number in [0, 1) with 53 random bits, a new one for every token.
func (s *Sampler) draw() float64 {
	w := philox.New(s.Seed, philox.Tokens, 0, 0, 0).Block(s.drawn)
	s.drawn++
	return float64(uint64(w[0])<<21|uint64(w[1])>>11) * 0x1p-53
}
