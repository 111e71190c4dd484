package objective

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

type metricKind struct {
	schema.Entry
	higher bool // higher means that a larger value is better.
	Fit    func(s *LossSite, loss Loss) metric.Metric
}

// HigherIsBetter reports whether a larger value of a metric means a better model. The argument is one of
// Plan.MetricNames, such as top_k_5. It returns false for the loss and for unknown names.
func HigherIsBetter(name string) bool {
	name = name[strings.LastIndexByte(name, '/')+1:]
	for _, k := range Metrics() {
		if k.higher && (name == k.Name || strings.HasPrefix(name, k.Name+"_")) {
			return true
		}
	}
	return false
}

// AllMetricNames returns the names of all metrics that a job reports. The job's own metrics come first, followed by the
// loss and the metrics of each output, prefixed with the output's name.
func AllMetricNames(metrics []schema.Node, outputs []schema.Output) []string {
	names := MetricNames(metrics)
	for _, o := range outputs {
		for _, name := range append([]string{"loss"}, MetricNames(o.Metrics)...) {
			names = append(names, o.From+"/"+name)
		}
	}
	return names
}

// MetricNames returns the names under which metrics are reported.
func MetricNames(metrics []schema.Node) []string {
	names := make([]string, len(metrics))
	for i, n := range metrics {
		names[i] = n.Kind
		alike := func(o schema.Node) bool { return o.Kind == n.Kind }
		if slices.IndexFunc(metrics, alike) < i || slices.ContainsFunc(metrics[i+1:], alike) {
			names[i] += metricSuffix(n)
		}
	}
	return names
}

// metricSuffix returns the suffix that distinguishes a metric from others of the same kind, such as "_5" for top_k with
// k = 5. It is empty for a macro average over all classes.
func metricSuffix(n schema.Node) string {
	for _, k := range Metrics() {
		if k.Name != n.Kind || len(k.Fields) == 0 {
			continue
		}
		v, given := n.Fields[k.Fields[0].Name]
		if !given {
			v = k.Fields[0].Default
		}
		if number := fmt.Sprint(v); number != "-1" {
			return "_" + number
		}
	}
	return ""
}

func metricEntry(name, summary string, fields ...schema.Field) schema.Entry {
	return schema.Entry{Name: name, Class: schema.ClassMetric, Summary: summary, Fields: fields}
}

func (s *LossSite) needClasses(name string) {
	if s.Target.Kind != record.TargetClass {
		s.Fail("%s needs a class as target, but the dataset has %s", name, targetName(s.Target))
	}
}

func (s *LossSite) needNumbers(name string) {
	switch s.Target.Kind {
	case record.TargetClass:
		s.Fail("%s needs numbers as target, but the dataset has classes; use accuracy", name)
	case record.TargetNone:
		s.Fail("%s needs numbers as target, but the dataset has none", name)
	}
}

func accuracyKind() metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry("accuracy", "fraction of targets whose class has the largest output"),
		Fit:    func(s *LossSite, _ Loss) metric.Metric { s.needClasses("accuracy"); return metric.Accuracy{} },
	}
}

func topKKind() metricKind {
	return metricKind{
		higher: true,
		Entry: metricEntry("top_k", "fraction of targets whose class is among the k largest outputs",
			schema.Integer("k", 5, "the number of highest-scoring classes that count as a hit").AtLeast(1).Nameless()),
		Fit: func(s *LossSite, _ Loss) metric.Metric {
			s.needClasses("top_k")
			if want := s.Target.Size() * s.Target.Classes; s.Target.Kind == record.TargetClass && shapes.Size(s.Out) != want {
				s.Fail("top_k needs an output for each class, but the network has a single output for two classes; use accuracy")
			}
			return metric.TopK{K: s.Int("k")}
		},
	}
}

func classScoreKind(name, summary string, of func(metric.Counts) float64) metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry(name, summary, schema.Integer("class", -1, "the index of the class to measure, or -1 for the macro average over all classes").AtLeast(-1).Nameless()),
		Fit: func(s *LossSite, _ Loss) metric.Metric {
			s.needClasses(name)
			return metric.ClassScore{Classes: s.Target.Classes, Class: s.class(), Of: of}
		},
	}
}

// class returns the field "class" of a metric, and checks that the target has such a class.
func (s *LossSite) class() int {
	class := s.Int("class")
	if class >= s.Target.Classes {
		s.Fail("class is %d, but the classes are numbered 0 to %d", class, s.Target.Classes-1)
	}
	return class
}

func precisionKind() metricKind {
	return classScoreKind("precision", "fraction of the predictions of a class that are correct", metric.Counts.Precision)
}

func recallKind() metricKind {
	return classScoreKind("recall", "fraction of the records of a class that are predicted as such", metric.Counts.Recall)
}

func f1Kind() metricKind {
	return classScoreKind("f1", "harmonic mean of precision and recall", metric.Counts.F1)
}

func rocAUCKind() metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry("roc_auc", "area under the ROC curve: the probability that a record of class 1 scores higher than one of class 0"),
		Fit: func(s *LossSite, _ Loss) metric.Metric {
			s.needClasses("roc_auc")
			if s.Target.Kind == record.TargetClass && s.Target.Classes != 2 {
				s.Fail("roc_auc needs two classes, but the dataset has %d", s.Target.Classes)
			}
			return metric.Ranked{Ranker: metric.ROCAUC{}}
		},
	}
}

func perplexityKind() metricKind {
	return metricKind{
		Entry: metricEntry("perplexity", "exp of the mean negative log-likelihood, without label smoothing and class weights"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			s.needClasses("perplexity")
			l, ok := loss.(CrossEntropy)
			return metric.Perplexity{CrossEntropy: ok, Smoothing: float64(l.smoothing)}
		},
	}
}

func maeKind() metricKind {
	return metricKind{
		Entry: metricEntry("mae", "mean absolute error, in the units of the data"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			s.needEstimate("mae", loss)
			return metric.MAE{Unit: targetUnit(s.Target)}
		},
	}
}

func rmseKind() metricKind {
	return metricKind{
		Entry: metricEntry("rmse", "root of the mean squared error, in the units of the data"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			s.needEstimate("rmse", loss)
			return metric.RMSE{Unit: targetUnit(s.Target)}
		},
	}
}

func r2Kind() metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry("r2", "coefficient of determination: fraction of the target's variance that the network explains"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			s.needEstimate("r2", loss)
			return metric.R2{Cols: s.Target.Size() / loss.Rows()}
		},
	}
}
