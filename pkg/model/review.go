package model

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// review compares the predictions for one target with the true answers. It keeps the worst predictions and, on request,
// the data for a confusion matrix or a scatter plot.
type review struct {
	head *head
	// If the target is a single numeric column, column is its name and position is its index among the head's numbers.
	// Otherwise column is empty, and all of the head's numbers are judged together.
	column   string
	position int
	fit      []shard.Column // fit describes the head's target columns.

	found Examination
	worst worstCases

	index  map[string]int // index maps a class name to its row in the confusion matrix. It is nil if there is no matrix.
	cells  []worstCases   // cells holds the examples of each cell of the matrix, in row-major order.
	plots  bool
	points []point
}

// point is a (target, prediction) pair of the record with the given Case.ordinal.
type point struct {
	pair    [2]float64
	ordinal int64
}

// newReviews returns a review that keeps n cases for each target of the model. It returns nil if the model has no
// per-record prediction to compare with a target. That applies to language models, GANs, autoencoders, embedding
// models, token classifiers and recommenders.
func (m *Model) newReviews(n int) (reviews []*review) {
	if m.task.Reads == task.Language || m.Chats() || m.parts.Plan.Drawn() || m.parts.Plan.OwnTarget() || m.Embeds() {
		return nil
	}
	for i := range m.heads {
		h := &m.heads[i]
		if h.Size == 0 || h.Positions != nil {
			continue
		}
		whole := review{head: h, found: Examination{Output: h.Name}, worst: worstCases{limit: n}}
		if len(h.Quantiles) > 0 {
			whole.found.Quantile = nearestToMedian(h.Quantiles)
		}
		whole.fit = slices.DeleteFunc(slices.Clone(m.parts.Data.Fit.Target), func(c shard.Column) bool {
			return c.Type != "number" || !slices.Contains(h.Columns, c.Name)
		})

		if h.Classes != nil || h.labelNames() != nil || len(whole.fit) != h.numbers || h.numbers == 0 {
			reviews = append(reviews, &whole)
			continue
		}
		for position, c := range whole.fit {
			r := whole
			r.column, r.position = c.Name, position
			if h.numbers > 1 {
				r.found.Output = c.Name
			}
			reviews = append(reviews, &r)
		}
	}
	return reviews
}

// prepareCharts makes the review collect a confusion matrix with examples, or the points of a scatter plot.
func (r *review) prepareCharts() {
	r.plots = true
	names := r.head.Classes
	if len(names) == 0 || len(names) > maxMatrix {
		return
	}
	r.index, r.found.Classes = map[string]int{}, slices.Clone(names)
	for i, name := range names {
		r.index[name] = i
		r.found.Confusion = append(r.found.Confusion, make([]int64, len(names)))
	}
	cells := len(names) * len(names)
	r.cells = slices.Repeat([]worstCases{{limit: min(max(maxExamples/cells, 1), maxCases)}}, cells)
}

// add counts a prediction, and returns its case together with the lists in which that case belongs. The caller adds it
// to them, so that it needs to copy a record's content only if the case is kept.
func (r *review) add(p *Prediction) (c Case, lists []*worstCases) {
	o, _ := p.Output(r.head.Name)
	c = Case{Record: p.Record, Line: p.Line, File: p.File, ordinal: r.found.Records}
	switch {
	case o.TargetClass != "":
		judgeClass(&c, o)
	case o.TargetValues == nil: // The target is masked.
		return c, nil
	case o.Labels != nil:
		r.judgeLabels(&c, o)
	case !r.judgeNumbers(&c, o):
		return c, nil
	}

	r.found.Records++
	if c.badness > 0 {
		r.found.Wrong++
	}
	lists = append(lists, &r.worst)
	if r.index != nil {
		actual, predicted := r.index[c.Target], r.index[c.Predicted]
		r.found.Confusion[actual][predicted]++
		lists = append(lists, &r.cells[actual*len(r.index)+predicted])
	}
	return c, slices.DeleteFunc(lists, func(w *worstCases) bool { return w.full && c.badness <= w.floor })
}

// judgeClass ranks a mistake by the probability of the wrong class. Correct predictions follow, the least confident
// first.
func judgeClass(c *Case, o OutputPrediction) {
	c.Target, c.Predicted = o.TargetClass, o.Class
	c.Probability, c.Confidence = new(0.0), finite(o.Probability)
	if i := slices.IndexFunc(o.Classes, func(c Class) bool { return c.Name == o.TargetClass }); i >= 0 && o.Classes[i].Probability > 0 {
		c.Probability = new(o.Classes[i].Probability)
	}
	switch {
	case c.Confidence == nil:
		c.badness = math.Inf(1)
	case c.Target == c.Predicted:
		c.badness = -o.Probability
	default:
		c.badness = max(o.Probability, math.SmallestNonzeroFloat64)
	}
}

// judgeLabels ranks a mistake by the model's confidence in its worst wrong decision. That is the probability of a label
// that it adds, or 1 minus the probability of a label that it misses.
func (r *review) judgeLabels(c *Case, o OutputPrediction) {
	var actual, predicted []string
	c.badness = -1
	for i, name := range r.head.labelNames() {
		has := o.TargetValues[i] > 0.5
		chosen := slices.ContainsFunc(o.Labels, func(l Class) bool { return l.Name == name })
		distance := o.Values[i] // the distance between the label's probability and the truth
		if has {
			actual, distance = append(actual, name), 1-distance
		}
		if chosen {
			predicted = append(predicted, name)
		}
		if has == chosen {
			distance-- // A correct decision ranks below all wrong ones.
		} else {
			// A threshold of 0 or 1 can make a decision wrong although the probability equals the truth.
			distance = max(distance, math.SmallestNonzeroFloat64)
		}
		if !math.IsNaN(o.TargetValues[i]) {
			c.badness = max(c.badness, distance)
		}
	}
	c.Target, c.Predicted = strings.Join(actual, ", "), strings.Join(predicted, ", ")
	if c.badness > 0 {
		c.Confidence = new(c.badness)
	}
}

// judgeNumbers ranks a prediction by its squared distance from the target, in units of the training data's standard
// deviations. It returns false if the target is missing, or cannot be compared with the output.
func (r *review) judgeNumbers(c *Case, o OutputPrediction) bool {
	targets, estimates := o.TargetValues, r.head.estimates(o)
	if len(targets) != len(estimates) {
		return false
	}
	if r.column != "" {
		targets, estimates = targets[r.position:][:1], estimates[r.position:][:1]
	}

	known := false
	for i, t := range targets {
		if math.IsNaN(t) {
			continue
		}
		d := estimates[i] - t
		if len(r.fit) > 0 {
			d /= cmp.Or(r.fit[(r.position+i)%len(r.fit)].Scale, 1)
		}
		known, c.badness = true, c.badness+float64(d*d)
	}
	if math.IsNaN(c.badness) {
		c.badness = math.Inf(1)
	}

	c.Target, c.Predicted = numbers(targets), numbers(estimates)
	if len(targets) == 1 {
		c.Difference = finite(estimates[0] - targets[0])
	}
	if r.plots && c.Difference != nil {
		r.points = append(r.points, point{[2]float64{targets[0], estimates[0]}, c.ordinal})
	}
	return known
}

// estimates returns one predicted number for each number of the target. Of several quantiles, that is the one nearest
// to the median.
func (h *head) estimates(o OutputPrediction) (values []float64) {
	if h.predicts != nil {
		n := len(o.Values) / len(h.predicts)
		return o.Values[max(slices.Index(h.predicts, "estimate"), 0)*n:][:n]
	}
	if o.Quantiles == nil {
		return o.Values
	}
	median := nearestToMedian(o.Quantiles)
	for group := range slices.Chunk(o.Values, len(o.Quantiles)) {
		values = append(values, group[slices.Index(o.Quantiles, median)])
	}
	return values
}

func nearestToMedian(levels []float64) float64 {
	return slices.MinFunc(levels, func(a, b float64) int { return cmp.Compare(math.Abs(a-0.5), math.Abs(b-0.5)) })
}

// finite returns a pointer to v, or nil if JSON cannot represent v.
func finite(v float64) *float64 {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return nil
	}
	return &v
}

// numbers formats up to eight numbers for display, with six significant digits or as integers.
func numbers(v []float64) string {
	var texts []string
	for _, n := range v[:min(len(v), 8)] {
		if a := math.Abs(n); a >= 1e5 && a < 1e15 {
			texts = append(texts, strconv.FormatFloat(n, 'f', 0, 64))
		} else {
			texts = append(texts, strconv.FormatFloat(n, 'g', 6, 64))
		}
	}
	if len(v) > 8 {
		texts = append(texts, "…")
	}
	return strings.Join(texts, ", ")
}

// result returns what the review has found.
func (r *review) result() Examination {
	e := r.found
	e.Worst = r.worst.sorted()
	for i := range r.cells {
		e.Examples = append(e.Examples, r.cells[i].sorted()...)
	}
	slices.SortFunc(e.Examples, worseFirst)

	// Sample the points by multiplying their positions by the golden ratio, modulo 1. That spreads the sample evenly
	// and, unlike a fixed stride, cannot fall in step with periodic data. The worst predictions are always included.
	key := func(p point) uint32 {
		if slices.ContainsFunc(e.Worst, func(c Case) bool { return c.ordinal == p.ordinal }) {
			return 0
		}
		return uint32(p.ordinal+1) * 0x9e3779b9
	}
	slices.SortFunc(r.points, func(a, b point) int { return cmp.Compare(key(a), key(b)) })
	sample := r.points[:min(len(r.points), maxPoints)]
	slices.SortFunc(sample, func(a, b point) int { return cmp.Compare(a.ordinal, b.ordinal) })
	for _, p := range sample {
		e.Points = append(e.Points, p.pair)
	}
	return e
}

// worstCases collects the worst cases up to a limit. It holds at most twice that many in memory.
type worstCases struct {
	limit int
	cases []Case
	// Once the list is full, a case can enter it only if its badness is above floor.
	full  bool
	floor float64
}

func (w *worstCases) add(c Case) {
	w.cases = append(w.cases, c)
	if len(w.cases)/2 >= w.limit {
		w.cases = w.sorted()
		w.full, w.floor = true, w.cases[w.limit-1].badness
	}
}

func (w *worstCases) sorted() []Case {
	slices.SortFunc(w.cases, worseFirst)
	return w.cases[:min(len(w.cases), w.limit)]
}

// worseFirst orders cases by descending badness, and equally bad ones as in the data.
func worseFirst(a, b Case) int {
	return cmp.Or(cmp.Compare(b.badness, a.badness), cmp.Compare(a.ordinal, b.ordinal))
}
