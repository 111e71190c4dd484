package objective

import "github.com/lockstep-ml/lockstep/internal/engine/metric"

// microF1 is the F1 score over all labels of a multi-label target. It has two statistics: the weighted count of true
// positives, and the weighted count of predicted labels plus true labels.
type microF1 struct{}

func microF1Kind() metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry("micro_f1", "micro-averaged F1 for a multi-label target. A label counts as predicted if its probability is above its threshold, which is 0.5 until `tune_thresholds` chooses it after the last epoch"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			if l, ok := loss.(composedLoss); !ok || !l.labels {
				s.Fail("micro_f1 needs a multi-label target and the loss binary_cross_entropy, which this job does not have; if each record has one class, use f1")
			}
			return microF1{}
		},
	}
}

func (microF1) Size() int { return 2 }

func (microF1) Add(stats []float64, b *metric.Batch, from, to int) {
	for i := from * b.Cols; i < to*b.Cols; i++ {
		w := float64(b.Weight[i/b.Cols])
		switch predicted, actual := b.Label(i); {
		case predicted && actual:
			stats[0] += w
			stats[1] += w + w
		case predicted || actual:
			stats[1] += w
		}
	}
}

func (microF1) Value(stats []float64) float64 { return 2 * stats[0] / stats[1] }
