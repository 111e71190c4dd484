package objective

import (
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

func averagePrecisionKind() metricKind {
	return metricKind{
		higher: true,
		Entry: metricEntry("average_precision", "area under the precision-recall curve of one class. It shows better than roc_auc how well a rare class is found",
			schema.Integer("class", -1, "the index of the class to measure against all others, or -1 for the rarer of two classes").AtLeast(-1).Nameless()),
		Fit: func(s *LossSite, _ Loss) metric.Metric {
			s.needClasses("average_precision")
			class := s.class()
			if class < 0 && s.Target.Classes > 2 {
				s.Fail("average_precision measures one class, but the dataset has %d classes; give the index of the class to measure, as in {average_precision: 0}", s.Target.Classes)
			}
			return metric.Ranked{Ranker: metric.AveragePrecision{Class: class}}
		},
	}
}

func spearmanKind() metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry("spearman", "Spearman's rank correlation between the predicted and the true numbers. It is 1 if the model puts the records into the right order"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			s.needEstimate("spearman", loss)
			if s.Target.Kind == record.TargetValue && s.Target.Size() != loss.Rows() {
				s.Fail("spearman needs one number as target, but the target has %d numbers; give each target its own entry in outputs, or use r2", s.Target.Size())
			}
			return metric.Ranked{Ranker: metric.Spearman{}}
		},
	}
}
