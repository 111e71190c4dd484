package exec

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// plainSampling defines sampling without any shortcut. It returns the tokens that may be chosen, the likeliest first,
// their cumulative weights, and the total by which a random number is scaled.
func plainSampling(s *Sampler, y []float32) (order []int32, sums []float64, total float64) {
	for token := s.First; int(token) < len(y); token++ {
		order = append(order, token)
	}
	summed := slices.Clone(order)
	slices.SortStableFunc(order, func(a, b int32) int { return cmp.Compare(y[b], y[a]) })
	if s.TopK > 0 && s.TopK < len(order) {
		order, summed = order[:s.TopK], order[:s.TopK]
	}
	weight := func(token int32) float64 { return detmath.Exp((s.log(y[token]) - s.log(y[order[0]])) / s.Temperature) }
	for _, token := range summed {
		total += weight(token)
	}

	sum, nucleus := 0.0, s.TopP > 0 && s.TopP < 1
	for _, token := range order {
		if weight(token) == 0 || nucleus && sum >= s.TopP*total {
			break
		}
		sum += weight(token)
		sums = append(sums, sum)
	}
	if nucleus {
		total = sum
	}
	return order, sums, total
}

// The random numbers include the borders between tokens, where only the exact total decides.
func TestSamplingEqualsItsPlainDefinition(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for trial := range 120 {
		s := &Sampler{softmax: trial%4 == 3, Choice: Choice{
			Temperature: []float64{0.05, 0.8, 1, 5, 1e-320}[trial%5],
			TopP:        []float64{1, 1, 0.9}[trial%3],
			TopK:        []int{0, 0, 0, 0, 0, 3, 250}[trial%7],
			First:       int32(trial % 2),
		}}
		y := make([]float32, 300)
		for i := range y {
			y[i] = float32(math.Round(48*random.NormFloat64()) / 8) // Rounding causes ties.
			if i%50 == 7 {
				y[i] = float32(math.Inf(-1))
			}
			if s.softmax {
				y[i] = float32(math.Exp(float64(y[i]) - 30))
			}
		}

		order, sums, total := plainSampling(s, y)
		draws := []float64{0, 1 - 0x1p-53, random.Float64(), random.Float64()}
		for i := 0; i < len(sums); i = 2*i + 1 {
			border := min(sums[i]/total, 1-0x1p-53)
			draws = append(draws, border, math.Nextafter(border, 0))
		}
		for _, draw := range draws {
			if _, err := s.Choose(y); err != nil {
				t.Fatal(err)
			}
			want := 0
			for want < len(sums)-1 && sums[want] <= draw*total {
				want++
			}
			if got := s.sample(draw); got != order[want] {
				t.Fatalf("trial %d with %+v and the random number %v: got token %d, want %d", trial, s.Choice, draw, got, order[want])
			}
		}
	}
}

func TestSamplerRefusesAnOutputThatIsNotFinite(t *testing.T) {
	nan, inf := float32(math.NaN()), float32(math.Inf(1))
	for _, test := range []struct {
		y    []float32
		want error
	}{
		{[]float32{nan, 1, 2}, errNotFinite},
		{[]float32{1, 2, nan}, errNotFinite},
		{[]float32{1, inf, 2}, errNotFinite},
		{[]float32{-inf, -inf, -inf}, errNotFinite},
		{[]float32{-inf, 1, 2}, nil}, // A logit of -Inf only rules out its own token.
	} {
		s := Sampler{Choice: Choice{Temperature: 1}}
		if _, err := s.Choose(test.y); !errors.Is(err, test.want) {
			t.Errorf("output %v: got the error %v; want %v", test.y, err, test.want)
		}
	}
}
