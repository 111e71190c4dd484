package nn

import "github.com/lockstep-ml/lockstep/internal/base/detmath"

func topKKind() metricKind {
	return metricKind{
		higher: true,
		Entry: metricEntry("top_k", "share of targets whose class is among the k largest outputs",
			integer("k", 5, "number of outputs that count").min(1).short()),
		fit: func(s *LossSite) metric {
			s.needClasses("top_k")
			if want := s.Target.Size() * s.Target.Classes; s.Target.Kind == TargetClass && size(s.Out) != want {
				s.Fail("top_k needs an output for each class, but the network has one for both; use accuracy")
			}
			return topK{k: s.Int("k")}
		},
	}
}

// topK sums the weights of all rows and of those whose class is among the k largest
// outputs.
type topK struct{ k int }

func (topK) sums() int { return 2 }

func (t topK) add(sums []float64, m *metricPass, from, to int) {
	for r := from; r < to; r++ {
		x, c := m.x[r*m.cols:][:m.cols], int(m.classes[r])
		ahead := 0
		for i, v := range x {
			if v > x[c] || v == x[c] && i < c {
				ahead++
			}
		}
		sums[0] += float64(m.weight[r])
		if ahead < t.k {
			sums[1] += float64(m.weight[r])
		}
	}
}

func (topK) value(sums []float64) float64 { return sums[1] / sums[0] }

// rates measures how well classes are recognised, for one class or as the mean over all.
// It keeps three sums per class: the weights of rows that are of the class, that are
// predicted to be, and both.
type rates struct {
	classes, class int // class is -1 for the mean
	of             func(is, predicted, both float64) float64
}

func ratesKind(name, summary string, of func(is, predicted, both float64) float64) metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry(name, summary, integer("class", -1, "the class to measure; -1 gives the mean over all classes").min(-1).short()),
		fit: func(s *LossSite) metric {
			s.needClasses(name)
			class := s.Int("class")
			if class >= s.Target.Classes {
				s.Fail("class is %d, but there are classes 0 to %d", class, s.Target.Classes-1)
			}
			return rates{classes: s.Target.Classes, class: class, of: of}
		},
	}
}

func precisionKind() metricKind {
	return ratesKind("precision", "share of the records predicted to be of a class that really are", func(_, predicted, both float64) float64 {
		return share(both, predicted)
	})
}

func recallKind() metricKind {
	return ratesKind("recall", "share of the records of a class that are predicted as such", func(is, _, both float64) float64 {
		return share(both, is)
	})
}

func f1Kind() metricKind {
	return ratesKind("f1", "harmonic mean of precision and recall", func(is, predicted, both float64) float64 {
		return share(2*both, is+predicted)
	})
}

// share returns a/b, or 0 if b is 0.
func share(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func (m rates) sums() int { return 3 * m.classes }

func (m rates) add(sums []float64, p *metricPass, from, to int) {
	for r := from; r < to; r++ {
		w, is, predicted := float64(p.weight[r]), int(p.classes[r]), p.predicted(r)
		sums[3*is] += w
		sums[3*predicted+1] += w
		if is == predicted {
			sums[3*is+2] += w
		}
	}
}

func (m rates) value(sums []float64) float64 {
	if m.class >= 0 {
		return m.of(sums[3*m.class], sums[3*m.class+1], sums[3*m.class+2])
	}
	mean := 0.0
	for c := range m.classes {
		mean += m.of(sums[3*c], sums[3*c+1], sums[3*c+2])
	}
	return mean / float64(m.classes)
}

// perplexity sums the weights of all rows and their weighted losses.
type perplexity struct{}

func perplexityKind() metricKind {
	return metricKind{
		Entry: metricEntry("perplexity", "exp of the mean loss: the number of equally likely classes that would be as uncertain"),
		fit:   func(s *LossSite) metric { s.needClasses("perplexity"); return perplexity{} },
	}
}

func (perplexity) sums() int { return 2 }

func (perplexity) add(sums []float64, m *metricPass, from, to int) {
	for r := from; r < to; r++ {
		w := float64(m.weight[r])
		sums[0] += w
		sums[1] += float64(w * float64(m.loss[r]))
	}
}

func (perplexity) value(sums []float64) float64 { return detmath.Exp(sums[1] / sums[0]) }
