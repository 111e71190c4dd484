package objective

import (
	"github.com/lockstep-ml/lockstep/internal/domain/entity"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
)

func entityKinds() []metricKind {
	return []metricKind{
		entityKind("entity_precision", "for token classification, the fraction of predicted entities whose type and span are correct", metric.Counts.Precision),
		entityKind("entity_recall", "for token classification, the fraction of true entities that are predicted with the correct type and span", metric.Counts.Recall),
		entityKind("entity_f1", "harmonic mean of entity_precision and entity_recall, as seqeval computes it", metric.Counts.F1),
	}
}

func entityKind(name, summary string, of func(metric.Counts) float64) metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry(name, summary),
		Fit: func(s *LossSite, _ Loss) metric.Metric {
			tags := entity.Parse(s.Target.Names)
			switch {
			case s.Target.Along == "" || len(s.Target.Shape) > 0:
				s.Fail("%s needs a tag for each word, but this dataset has another kind of target; use data of format tagged, or the metric f1 for plain classification", name)
			case len(tags) != s.Target.Classes:
				s.Fail("%s needs tags such as O, B-PER and I-PER, but the dataset's tags do not have such names. If the tags are stored as numbers, list their names in data.tags; otherwise use accuracy", name)
			}
			return metric.Entities{Tags: tags, Of: of}
		},
	}
}
