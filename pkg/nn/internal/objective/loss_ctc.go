package objective

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// CTC computes the loss of connectionist temporal classification (Graves and others,
// 2006). The network outputs a distribution over the classes at each of T positions. The
// loss is minus the logarithm of the probability that it says the labels of a record in
// order: each at one or more adjacent positions, with any number of blanks before,
// between and after them. Two equal labels in a row need a blank between them.
//
//	x, dx   (B, T, Classes)      classes  (B, Length), padded with blanks
//
// That probability is the sum over all ways to place the labels. The n labels and the
// blanks around them are the states 0 to 2n of a chain. forward[t][s] is the probability
// of all ways that are in state s at position t; backward is the probability of the ways
// from there to the end. Both are computed as logarithms in float64. The gradient is
// softmax(x) minus the probability that a way passes through the class.
//
// A record costs T*(2n+1) steps of a few exponentials each, and as many float64s.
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
		s.Fail("blank is %d, but there are classes 0 to %d", l.blank, l.classes-1)
	}
	if len(s.Out) != 2 || s.Out[1] != l.classes {
		s.FailModel("the network's output is %s, but ctc with %d classes needs (positions, %d)", shapes.String(s.Out), l.classes, l.classes)
		return nil
	}
	l.steps = s.Out[0]
	return l
}

// Rows implements Loss.
func (l CTC) Rows() int { return 1 }

// Count implements Loss.
func (l CTC) Count() int { return 1 }

// Work returns the number of float64s that Compute needs: forward, and two rows of
// backward.
func (l CTC) Work() int { return (l.steps + 2) * l.states(l.length) }

// states returns the length of the chain for n labels.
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
		if loss := c.compute(); loss < -Never/2 {
			p.Loss[r] = float32(loss)
			continue
		}
		// The sequence has too few positions for the labels, so the record is ignored.
		p.Loss[r], p.Weight[r], p.Counts[r] = 0, 0, 0
		clear(c.dx)
	}
}

// trim removes the blanks at the end of the labels.
func (l CTC) trim(labels []int32) []int32 {
	for len(labels) > 0 && labels[len(labels)-1] == l.blank {
		labels = labels[:len(labels)-1]
	}
	return labels
}

// ctcRecord is one record in Compute.
type ctcRecord struct {
	CTC
	labels []int32
	x, dx  []float32 // (T, Classes); dx holds softmax(x) initially, or is nil
	sums   []float32 // (T), log of the sum of exp(x)
	work   []float64
}

// class returns the class of state s.
func (c *ctcRecord) class(s int) int32 {
	if s%2 == 0 {
		return c.blank
	}
	return c.labels[s/2]
}

// log returns the logarithm of the probability of state s's class at position t.
func (c *ctcRecord) log(t, s int) float64 {
	return float64(c.x[t*c.classes+int(c.class(s))]) - float64(c.sums[t])
}

// skips reports whether a way may go from state s-2 to s, past a blank between two
// different labels.
func (c *ctcRecord) skips(s int) bool {
	return s >= 2 && s%2 == 1 && c.class(s) != c.class(s-2)
}

// compute returns the loss of the record and turns dx into its gradient. Without any way
// it returns about -never.
func (c *ctcRecord) compute() float64 {
	n := c.states(len(c.labels))
	forward := c.work[:c.steps*n]
	for s := range n {
		forward[s] = Never
		if s < 2 {
			forward[s] = c.log(0, s)
		}
	}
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

// backward subtracts from dx the probability of every class at every position, given the
// labels.
func (c *ctcRecord) backward(forward []float64, total float64) {
	n := c.states(len(c.labels))
	now, next := c.work[c.steps*n:][:n], c.work[(c.steps+1)*n:][:n] // of the ways from a state to the end, without its own position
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

// onward returns the logarithm of the probability of the ways from state s on, from
// position t on. next holds that of the states at t, without t itself.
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

// Never stands for the logarithm of probability 0. Adding to it does not change it.
const Never = -1e300

// logSum returns log(e^a + e^b).
func logSum(a, b float64) float64 {
	a, b = max(a, b), min(a, b)
	if math.IsInf(b, -1) {
		return a
	}
	return a + detmath.Log(1+detmath.Exp(b-a))
}
