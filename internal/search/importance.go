package search

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// Importance is the fraction of the variance in the results that one hyperparameter explains on its own.
type Importance = runs.Importance

// maxExplained is the largest number of trials to which Importances fits a Gaussian process. The time of the fit grows
// with the cube of that number, and every coordinator computes it at the end of a search.
const maxExplained = 200

// Importances estimates how much each hyperparameter of the search affects the results of the given trials. It fits a
// Gaussian process to the results, and compares the variance of its predictions along each hyperparameter with their
// total variance. It returns nil for fewer than five results.
func (s *Search) Importances(trials []Trial, seed uint64) []Importance {
	x, results := observations(explained(trials, seed))
	const levels, others = 16, 64
	if len(x) < 5 {
		return nil
	}
	p, _ := learn(s.Fields, x, results, philox.New(seed, drawLengths, len(x), 0, 0))
	if p == nil {
		return nil
	}
	out := make([]Importance, len(s.Fields))
	var all []float64
	for f := range s.Fields {
		var means []float64
		for level := range levels {
			mean := 0.0
			for other := range others {
				at := s.draw(drawCandidates, other, 0)
				at[f] = (float64(level) + 0.5) / levels
				for k := range at {
					at[k] = s.Fields[k].snap(at[k])
				}
				v, _ := p.predict(at)
				all = append(all, v)
				mean += float64(v / others)
			}
			means = append(means, mean)
		}
		out[f] = Importance{Field: s.Fields[f].Path, Share: variance(means)}
	}
	total := variance(all)
	for f := range out {
		if total > 0 {
			out[f].Share = min(out[f].Share/total, 1)
		}
	}
	slices.SortStableFunc(out, func(a, b Importance) int {
		if a.Share > b.Share {
			return -1
		}
		return 1
	})
	return out
}

// explained returns the finished trials, or a random sample of maxExplained of them. The first trials would not do,
// because those of a grid all have the same value of its first hyperparameter.
func explained(trials []Trial, seed uint64) []Trial {
	done := slices.DeleteFunc(slices.Clone(trials), func(t Trial) bool { return !t.Done })
	if len(done) <= maxExplained {
		return done
	}

	philox.New(seed, drawExplained, 0, 0, 0).Shuffle(len(done), func(i, j int) { done[i], done[j] = done[j], done[i] })
	return done[:maxExplained]
}

func variance(x []float64) float64 {
	mean, sum := 0.0, 0.0
	for _, v := range x {
		mean += v / float64(len(x))
	}
	for _, v := range x {
		sum += float64((v-mean)*(v-mean)) / float64(len(x))
	}
	return sum
}
