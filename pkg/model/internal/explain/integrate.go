package explain

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// Integrated gradients sample the straight path from a neutral baseline input to the record. The path first gets
	// fineSteps points, or coarseSteps points if the network takes more than cheapFlops operations per record. Further
	// points are then added in rounds, until there are maxPoints. The constant refinement limits the points per round.
	fineSteps, coarseSteps = 128, 16
	cheapFlops             = 1e8
	refinement, maxPoints  = 8, 256
	// tolerance is the integration error below which no more points are added to the path from the baseline input to
	// the record. It is a fraction of the explained output's total variation along that path.
	tolerance = 0.02
)

// Attribution holds the effects of the parts of a record on a score. The score is the network output that the loss
// receives or, for a classifier, the log-odds of a class.
type Attribution struct {
	// Effects has, for each input, the effect of each number or token.
	Effects [][]float64
	// Change is the record's score minus the baseline's score. The effects sum to it, apart from the error of numerical
	// integration.
	Change float64
}

// point holds the explained network output (the score) and its derivatives at one position on the path from a neutral
// baseline input (0) to the record (1).
type point struct {
	place, score float64
	// slopes holds each input part's contribution to the derivative of the score. It is indexed like
	// Attribution.Effects.
	slopes [][]float64
	slope  float64 // slope is the derivative of the score along the path, which is the sum of all contributions in slopes.
}

// Effects attributes the score of a class to the parts of a record, using integrated gradients. record and baseline
// each have one column per network input, and corresponding columns must have the same length.
func (e *Explainer) Effects(ctx context.Context, record, baseline []nn.Column, class int) (Attribution, error) {
	e.score.class = class
	for _, t := range e.taps {
		t.places = nil
	}
	if err := e.run(baseline, 1); err != nil {
		return Attribution{}, err
	}
	for _, t := range e.taps {
		t.base = slices.Clone(t.x)
	}
	steps := fineSteps
	if e.trainer.Plan().Flops() > cheapFlops {
		steps = coarseSteps
	}
	places := []float64{0, 1}
	for i := range steps {
		places = append(places, (float64(i)+0.5)/float64(steps))
	}
	var line []point
	for ; len(places) > 0 && len(line) < maxPoints; places = refine(line) {
		for part := range slices.Chunk(places, e.rows) {
			points, err := e.measure(record, part)
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return Attribution{}, err
			}
			line = append(line, points...)
		}
		slices.SortFunc(line, func(a, b point) int { return cmp.Compare(a.place, b.place) })
	}
	return integrate(line), nil
}

// measure computes the explained network output and its derivatives at the given positions on the path from a neutral
// baseline input (0) to the record (1).
func (e *Explainer) measure(record []nn.Column, places []float64) ([]point, error) {
	for _, t := range e.taps {
		t.places = places
	}
	if err := e.run(record, len(places)); err != nil {
		return nil, err
	}
	points := make([]point, len(places))
	for r, place := range places {
		p := point{place: place, score: e.score.values[r]}
		for _, c := range record {
			parts := max(len(c.F32), len(c.I32))
			if c.Offsets != nil {
				parts = c.Offsets[1]
			}
			p.slopes = append(p.slopes, make([]float64, parts))
		}
		for _, t := range e.taps {
			t.addSlopes(p.slopes[t.feature], r)
		}
		for _, slope := range slices.Concat(p.slopes...) {
			p.slope += slope
		}
		points[r] = p
	}
	return points, nil
}

// sides returns the two points whose mean slope represents the interval from point i to point i+1. These are normally
// the interval's ends. The first and last points of the path are replaced by their neighbors, because the score often
// has a kink exactly at the baseline or the record.
func sides(line []point, i int) (left, right *point) {
	return &line[max(i, 1)], &line[min(i+1, len(line)-2)]
}

// refine returns the positions to sample next. These are the midpoints of the intervals with the largest integration
// error, that is, where the integrated slope differs most from the actual change of the score. It returns nil if the
// integral is accurate enough.
func refine(line []point) (places []float64) {
	type interval struct{ middle, miss float64 }
	var all []interval
	var misses, distance float64
	for i, p := range line[:len(line)-1] {
		left, right := sides(line, i)
		width, rise := line[i+1].place-p.place, line[i+1].score-p.score
		miss := math.Abs(rise - float64(width/2*(left.slope+right.slope)))
		all, misses, distance = append(all, interval{p.place + float64(width/2), miss}), misses+miss, distance+math.Abs(rise)
	}
	if !(misses > tolerance*distance) {
		return nil
	}
	slices.SortStableFunc(all, func(a, b interval) int { return cmp.Compare(b.miss, a.miss) })
	for _, v := range all[:refinement] {
		if v.miss >= all[0].miss/refinement {
			places = append(places, v.middle)
		}
	}
	return places
}

// integrate computes the integrated gradients from the derivatives at the sampled points, by the trapezoidal rule.
func integrate(line []point) Attribution {
	a := Attribution{Change: line[len(line)-1].score - line[0].score}
	for f, parts := range line[0].slopes {
		effects := make([]float64, len(parts))
		for i, p := range line[:len(line)-1] {
			left, right := sides(line, i)
			for j := range effects {
				effects[j] += float64((line[i+1].place - p.place) / 2 * (left.slopes[f][j] + right.slopes[f][j]))
			}
		}
		a.Effects = append(a.Effects, effects)
	}
	return a
}
