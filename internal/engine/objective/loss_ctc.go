package objective

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// CTC computes the loss of connectionist temporal classification (Graves and others, 2006). The network outputs a
// distribution over the classes at each of T positions. An alignment emits the labels of a record in order, each at one
// or more adjacent positions, with any number of blanks before, between and after them. Two equal labels in a row must
// be separated by a blank. The loss is the negative logarithm of the total probability of all alignments.
//
//	x, dx   (B, T, Classes)      classes  (B, Length), padded with blanks
//
// The forward-backward algorithm computes that probability. The n labels and the blanks around them form a chain of
// states, numbered 0 to 2n. forward[t][s] is the probability of all paths that are in state s at position t, and
// backward[t][s] is the probability of all paths from there to the end. Both are computed as logarithms in float64. The
// gradient is softmax(x) minus the posterior probability of each class at each position.
//
// A record costs T*(2n+1) steps of a few exponentials each, and the same number of float64s of memory.
type CTC struct {
	steps, classes, length int
	blank                  int32
}

func ctcKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "ctc", Class: schema.ClassLoss,
			Summary: "connectionist temporal classification: the target is a list of classes, whose positions in the sequence are unknown",
			Fields: []schema.Field{
				schema.Integer("blank", 0, "the blank class; it also pads short lists of classes").AtLeast(0).Nameless(),
			}},
		Fit: fitCTC,
	}
}

func fitCTC(s *LossSite) Loss {
	if s.Target.Kind != record.TargetClass || len(s.Target.Shape) != 1 {
		s.Fail("ctc needs a list of classes as target, but the dataset has %s of shape %s", targetName(s.Target), shapes.String(s.Target.Shape))
		return nil
	}
	l := CTC{classes: s.Target.Classes, length: s.Target.Shape[0], blank: int32(s.Int("blank"))}
	if int(l.blank) >= l.classes {
		s.Fail("the blank class is %d, but the classes are numbered 0 to %d", l.blank, l.classes-1)
	}
	if len(s.Out) != 2 || s.Out[1] != l.classes {
		s.FailModel("the network's output has shape %s, but ctc with %d classes needs (positions, %d)", shapes.String(s.Out), l.classes, l.classes)
		return nil
	}
	l.steps = s.Out[0]
	return l
}

// Rows implements Loss.
func (l CTC) Rows() int { return 1 }

// Count implements Loss.
func (l CTC) Count() int { return 1 }

// Work returns the number of float64s that Compute needs: the whole table of forward probabilities, and two rows of
// backward probabilities.
func (l CTC) Work() int { return (l.steps + 2) * l.states(l.length) }

// states returns the number of CTC states for n labels: one per label, and one per blank before, between and after
// them.
func (l CTC) states(n int) int { return 2*n + 1 }

// Compute implements Loss.
func (l CTC) Compute(p *LossPass) {
	each := l.steps * l.classes
	sums := p.Scratch[:len(p.Loss)*l.steps]
	p.Engine().RowLogSumExp(sums, p.X, len(sums), l.classes)
	if p.DX != nil {
		p.Engine().RowSoftmax(p.DX, p.X, len(sums), l.classes)
	}
	for r := range p.Loss {
		c := ctcRecord{CTC: l, labels: l.trim(p.Classes[r*l.length:][:l.length]), x: p.X[r*each:][:each], sums: sums[r*l.steps:][:l.steps], work: p.Work}
		if p.DX != nil {
			c.dx = p.DX[r*each:][:each]
		}
		// A NaN or an infinite logit means that the training has diverged. A NaN loss makes the step fail.
		if slices.ContainsFunc(c.sums, isNotFinite) {
			p.Loss[r] = float32(math.NaN())
			continue
		}
		if loss := c.compute(); loss < -Never/2 {
			p.Loss[r] = float32(loss)
			continue
		}
		// The labels have no valid alignment, because the sequence is too short for them. Ignore the record.
		p.Loss[r], p.Weight[r], p.Counts[r] = 0, 0, 0
		clear(c.dx)
	}
}

func isNotFinite(x float32) bool { return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) }

// trim removes the blanks at the end of the labels.
func (l CTC) trim(labels []int32) []int32 {
	for len(labels) > 0 && labels[len(labels)-1] == l.blank {
		labels = labels[:len(labels)-1]
	}
	return labels
}

// ctcRecord holds the data for computing the CTC loss of a single record.
type ctcRecord struct {
	CTC
	labels []int32
	// x holds the record's logits, and dx receives their gradient. Both have the shape (positions, classes). dx
	// initially holds softmax(x), or is nil if no gradient is needed.
	x, dx []float32
	sums  []float32 // sums holds the logsumexp of the logits at each sequence position.
	work  []float64
}

// class returns the class that CTC state s emits. Even states emit the blank, and odd states emit a label.
func (c *ctcRecord) class(s int) int32 {
	if s%2 == 0 {
		return c.blank
	}
	return c.labels[s/2]
}

// log returns the log-probability that the network emits the class of state s at position t.
func (c *ctcRecord) log(t, s int) float64 {
	return float64(c.x[t*c.classes+int(c.class(s))]) - float64(c.sums[t])
}

// skips reports whether a CTC path may jump from state s-2 directly to state s. That is allowed if it skips a blank
// between two different labels.
func (c *ctcRecord) skips(s int) bool {
	return s >= 2 && s%2 == 1 && c.class(s) != c.class(s-2)
}

// compute returns the CTC loss of the record, and turns c.dx into its gradient. If the labels have no valid alignment,
// it returns a huge value, about 1e300 (see the constant Never).
func (c *ctcRecord) compute() float64 {
	n := c.states(len(c.labels))
	forward := c.work[:c.steps*n]
	// A path starts in the first blank or in the first label.
	for s := range n {
		forward[s] = Never
		if s < 2 {
			forward[s] = c.log(0, s)
		}
	}
	// At each later position, a path stays in its state, moves to the next state, or skips a blank.
	for t := 1; t < c.steps; t++ {
		now, before := forward[t*n:][:n], forward[(t-1)*n:][:n]
		for s := range n {
			sum := before[s]
			if s >= 1 {
				sum = logSum(sum, before[s-1])
			}
			if c.skips(s) {
				sum = logSum(sum, before[s-2])
			}
			now[s] = sum + c.log(t, s)
		}
	}
	// A path ends in the last blank or in the last label.
	end := forward[(c.steps-1)*n:]
	total := end[n-1]
	if n > 1 {
		total = logSum(total, end[n-2])
	}
	if c.dx != nil && total > Never/2 {
		c.backward(forward, total)
	}
	return -total
}

// backward runs the backward recursion of CTC. It subtracts from c.dx the posterior probability of every class at every
// position, given the labels. total is the log-probability of the labels.
func (c *ctcRecord) backward(forward []float64, total float64) {
	n := c.states(len(c.labels))
	// now and next hold the log-probability of all paths from each state to the end, excluding the emission at the
	// state's own position.
	now, next := c.work[c.steps*n:][:n], c.work[(c.steps+1)*n:][:n]
	for t := c.steps - 1; t >= 0; t-- {
		for s := range n {
			switch {
			case t == c.steps-1 && s < n-2:
				now[s] = Never
			case t == c.steps-1:
				now[s] = 0
			default:
				now[s] = c.onward(next, t+1, s)
			}
			at := &c.dx[t*c.classes+int(c.class(s))]
			*at -= float32(detmath.Exp(forward[t*n+s] + now[s] - total))
		}
		now, next = next, now
	}
}

// onward returns the log-probability of all CTC paths that are in state s at position t-1 and continue to the end,
// counting the emissions from position t on. The first argument holds the same quantity for each state at position t.
func (c *ctcRecord) onward(next []float64, t, s int) float64 {
	sum := next[s] + c.log(t, s)
	if s+1 < len(next) {
		sum = logSum(sum, next[s+1]+c.log(t, s+1))
	}
	if s+2 < len(next) && c.skips(s+2) {
		sum = logSum(sum, next[s+2]+c.log(t, s+2))
	}
	return sum
}

// Never represents the logarithm of probability 0. It is finite, but so large in magnitude that adding an ordinary
// log-probability does not change it.
const Never = -1e300

// logSum returns log(e^a + e^b).
func logSum(a, b float64) float64 {
	a, b = max(a, b), min(a, b)
	if math.IsInf(b, -1) {
		return a
	}
	return a + detmath.Log(1+detmath.Exp(b-a))
}
