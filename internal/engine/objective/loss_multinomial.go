package objective

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Multinomial is a loss for recommendations, where the target is a list of classes. It computes the mean of
// -log(softmax(x)[class]) over that list. An input of the record can list classes to exclude from the softmax, such as
// items that the user already owns. Those classes must not occur in the target.
//
//	x, dx  (B, Classes)      classes  (B, Length), padded with repeats of the first
//
// For the metrics, Compute leaves a copy of x in LossPass.Scratch in which every excluded class has a very low logit.
type Multinomial struct {
	classes, length int
	exclude         int // exclude is the index of the input feature that lists the excluded classes, or -1 if there is none.
}

// ExcludeField is the name of the loss field that selects an input with classes to exclude. Only the loss reads that
// input, so no layer has to use it.
const ExcludeField = "exclude"

// excluded is the logit given to an excluded class. It is so low that its softmax probability is 0.
const excluded = -1e30

func multinomialKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "multinomial", Class: schema.ClassLoss,
			Summary: "softmax cross-entropy for recommendations, where the target is a set of next items. The loss is the mean over those items",
			Fields: []schema.Field{
				{Name: ExcludeField, Type: schema.TypeText, Summary: "the name of an input that lists items to exclude from the softmax and the metrics, usually `owned`"},
			}},
		Fit: fitMultinomial,
	}
}

func fitMultinomial(s *LossSite) Loss {
	if s.Target.Kind != record.TargetClass || len(s.Target.Shape) != 1 {
		s.Fail("multinomial needs a list of classes as target, but this dataset has another kind of target; use data of format interactions. If each record has a single class, use cross_entropy")
		return nil
	}
	name := s.Text(ExcludeField)
	l := Multinomial{classes: s.Target.Classes, length: s.Target.Shape[0], exclude: slices.IndexFunc(s.at.Features, func(f record.Feature) bool {
		return f.Name == name && f.Variable && len(f.Shape) == 1 && f.Tokens == s.Target.Classes
	})}
	if name != "" && l.exclude < 0 {
		s.Fail("`exclude` must name an input that holds a list of classes, but %q does not. For data of format interactions, use exclude: "+
			"owned", name)
	}
	if !slices.Equal(s.Out, []int{l.classes}) {
		s.FailModel("the network's output has shape %s, but multinomial with %d classes needs (%[2]d)", shapes.String(s.Out), l.classes)
	}
	return l
}

// Rows implements Loss.
func (Multinomial) Rows() int { return 1 }

// Count implements Loss.
func (Multinomial) Count() int { return 1 }

// Compute implements [Loss]. It first computes the cross-entropy as if the first class in the target list were the only
// one. It then corrects the loss and the gradient, so that the target probability is spread equally over all classes in
// the list. CrossEntropy.mix uses the same technique.
func (l Multinomial) Compute(p *LossPass) {
	copy(p.Scratch, p.X)
	for r := range p.Loss {
		x, classes := p.Scratch[r*l.classes:][:l.classes], ranking.Relevant(p.Classes[r*l.length:][:l.length])
		if l.exclude >= 0 {
			in := &layer.ViewOf(p.Pass).Batch.Inputs[l.exclude]
			for _, c := range in.I32[in.Offsets[r]:in.Offsets[r+1]] {
				x[c] = excluded
			}
		}
		var dx []float32
		if p.DX != nil {
			dx = p.DX[r*l.classes:][:l.classes]
		}
		p.Engine().SoftmaxCrossEntropy(dx, p.Loss[r:r+1], x, classes, 1, l.classes)
		part := 1 / float32(len(classes))
		for _, c := range classes[1:] {
			p.Loss[r] += float32(part * (x[classes[0]] - x[c]))
			if dx != nil {
				dx[classes[0]] += part
				dx[c] -= part
			}
		}
	}
}

// TopList is the metric recall@10 or nDCG@10, as a weighted mean over the records. It compares the ten classes with the
// largest logits to the record's list of target classes.
type TopList struct {
	length int
	ndcg   bool // ndcg selects nDCG instead of recall.
}

func topListKinds() []metricKind {
	kind := func(name, summary string, ndcg bool) metricKind {
		return metricKind{higher: true, Entry: metricEntry(name, summary), Fit: func(s *LossSite, loss Loss) metric.Metric {
			l, ok := loss.(Multinomial)
			if !ok {
				s.Fail("%s needs the loss multinomial; if the target is a single class, use top_k", name)
			}
			return TopList{l.length, ndcg}
		}}
	}
	return []metricKind{
		kind("recall_at_10", "for recommendations, the fraction of a user's held-out items that are among the top ten recommendations", false),
		kind("ndcg_at_10", "for recommendations, the normalized discounted cumulative gain of the top ten recommendations. It is 1 if the user's held-out items rank first", true),
	}
}

// MeasuresTopList reports whether the named metric is recall_at_10 or ndcg_at_10, which [TopList] implements.
func MeasuresTopList(kind string) bool {
	return slices.ContainsFunc(topListKinds(), func(k metricKind) bool { return k.Name == kind })
}

// Size implements metric.Metric. The two statistics are the total weight of the rows and the weighted sum of their
// scores.
func (TopList) Size() int { return 2 }

// Add implements metric.Metric.
func (m TopList) Add(stats []float64, b *metric.Batch, from, to int) {
	var buf [ranking.Cutoff]int32
	for r := from; r < to; r++ {
		top, relevant := ranking.Top(buf[:], b.Logits[r*b.Cols:][:b.Cols]), ranking.Relevant(b.Classes[r*m.length:][:m.length])
		value, w := ranking.Recall(top, relevant), float64(b.Weight[r])
		if m.ndcg {
			value = ranking.NDCG(top, relevant)
		}
		stats[0] += w
		stats[1] += float64(w * value)
	}
}

// Value implements metric.Metric.
func (TopList) Value(stats []float64) float64 { return stats[1] / stats[0] }
