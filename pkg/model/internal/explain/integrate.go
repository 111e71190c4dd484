package explain

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// The line from the baseline to the record starts with fineSteps points or, for a network of more
	// than cheapFlops per record, with coarseSteps. Points are added, at most refinement at once.
	fineSteps, coarseSteps = 128, 16
	cheapFlops             = 1e8
	refinement, maxPoints  = 8, 256
	// tolerance is the error of the integral at which refinement ends, as a fraction of the distance
	// that the score travels along the line.
	tolerance = 0.02
)

// Attribution holds the effects of the parts of a record on a score: the input of the loss or, for a
// classifier, the log-odds of a class.
type Attribution struct {
	// Effects has, for each input, the effect of each number or token.
	Effects [][]float64
	// Change is the score of the record minus that of the baseline. The effects add up to it, but
	// for the error of the integration.
	Change float64
}

// point is a place on the line from the baseline (0) to the record (1).
type point struct {
	place, score float64
	slopes       [][]float64 // the derivative of the score, split as Attribution.Effects
	slope        float64     // their sum
}

// Effects attributes the score of a class to the parts of a record. The record and its baseline have
// a column for each input, with the same lengths.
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

// measure computes the points at some places.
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

// sides returns the points whose mean slope stands for the interval from point i to the next: its ends.
// The slopes at the baseline and the record are not used, because kinks often lie just there.
func sides(line []point, i int) (left, right *point) {
	return &line[max(i, 1)], &line[min(i+1, len(line)-2)]
}

// refine returns the middles of the intervals whose slopes fit their scores worst, or nothing if the
// integral is good enough.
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

// integrate sums the slopes by the trapezoidal rule.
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
