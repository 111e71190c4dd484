package objective

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// CrossEntropy computes -log(softmax(x)[class]) for every row. With label smoothing s, the correct class gets the
// target probability 1-s, and the remaining s is spread evenly over all classes.
type CrossEntropy struct {
	rows, classes int
	smoothing     float32
	weights       []float32 // weights holds one weight per class. If it is nil, all weights are 1.
	ignore        int       // ignore is a class whose rows are left out of the loss, or -1 if there is none.
}

// Balanced is the value of class_weights that asks for weights from the training data. Resolving a job replaces it by
// numbers, so the loss never trains with it.
const Balanced = "balanced"

func crossEntropyKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "cross_entropy", Class: schema.ClassLoss,
			Summary: "softmax cross-entropy, for a target that is a class",
			Fields: []schema.Field{
				schema.Number("label_smoothing", 0, "fraction of the target to spread evenly over all classes").AtLeast(0).Under(1),
				schema.Field{Name: "class_weights", Type: schema.TypeWeights, Keyword: Balanced, Summary: "the weight of each class in the loss, for example to give rare " +
					"classes more weight. `balanced` weighs each class by the inverse of its frequency in the training set, as scikit-learn does. " +
					"You can also give weights by name, as in `{spam: 5}`, where all other classes get 1, or as a list in the order of the classes. " +
					"Metrics ignore the weights"}.AtLeast(0),
				schema.Integer("ignore", -1, "the index of a class to ignore, such as padding. -1 ignores no class").AtLeast(-1),
			}},
		Contains: layer.IsSoftmax,
		Mixes:    true,
		Fit:      fitCrossEntropy,
	}
}

func fitCrossEntropy(s *LossSite) Loss {
	if !s.classes("cross_entropy", s.Target.Classes) {
		return nil
	}
	l := CrossEntropy{rows: s.Target.Size(), classes: s.Target.Classes, smoothing: float32(s.Float("label_smoothing")), ignore: s.Int("ignore")}
	l.weights = s.classWeights("class_weights")
	if l.weights != nil && len(l.weights) != l.classes {
		s.Fail("class_weights has %d numbers; expected %d, one for every class", len(l.weights), l.classes)
	}
	if l.weights != nil && slices.Max(l.weights) == 0 {
		s.Fail("class_weights are all 0, so nothing would be learned")
	}
	if s.Target.Mixed && (l.weights != nil || l.ignore >= 0) {
		s.Fail("mixup cannot be combined with the loss's `class_weights` or `ignore`; remove mixup, or remove those fields")
	}
	if l.weights != nil && l.smoothing > 0 {
		s.Fail("class_weights and label_smoothing cannot be combined; choose one")
	}
	return l
}

// classWeights returns one weight for every class, or nil if the field is not given.
func (s *LossSite) classWeights(field string) (weights []float32) {
	for _, w := range s.Floats(field) {
		weights = append(weights, float32(w))
	}
	named := s.Weights(field)
	if named == nil {
		return weights
	}
	for range s.Target.Classes {
		weights = append(weights, 1)
	}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		i := slices.Index(s.Target.Names, name)
		if i < 0 {
			s.Fail("%s: there is no class %q%s", field, name, suggest.Hint(name, s.Target.Names))
			continue
		}
		weights[i] = float32(named[name])
	}
	return weights
}

// classes checks that the target is a class label. It also checks that the network outputs the required number of
// values, given in the last argument, for each label.
func (s *LossSite) classes(kind string, width int) bool {
	if s.Target.Kind != record.TargetClass {
		s.Fail("%s needs a class as target, but the dataset has %s; if the numbers are classes, give the target the type category in data.columns, "+
			"or set data.classes for arrays; otherwise use mse", kind, targetName(s.Target))
		return false
	}
	if s.Target.Classes == 1 {
		s.Fail("%s needs at least two classes, but the dataset has one; check data.target or, for a folder of images, data.train.under", kind)
		return false
	}
	want := append(slices.Clone(s.Target.Shape), width)
	// Also accept a dataset that stores one class per record as a column, with the shape (records, 1).
	column := s.Target.Size() == 1 && slices.Equal(s.Out, []int{width})
	if !column && !slices.Equal(s.Out, want) {
		s.FailModel("the network's output has shape %s, but %s with %d classes needs %s", shapes.String(s.Out), kind, s.Target.Classes, shapes.String(want))
		return false
	}
	return true
}

func targetName(t record.Target) string {
	switch t.Kind {
	case record.TargetClass:
		return "classes"
	case record.TargetValue:
		return "numbers"
	}
	return "none"
}

// Rows implements Loss.
func (l CrossEntropy) Rows() int { return l.rows }

// Count implements Loss.
func (l CrossEntropy) Count() int { return 1 }

// Compute implements Loss.
func (l CrossEntropy) Compute(p *LossPass) {
	classes := p.Classes[:len(p.Loss)]
	p.Engine().SoftmaxCrossEntropy(p.DX, p.Loss, p.X, classes, len(p.Loss), l.classes)
	if l.smoothing > 0 {
		l.smooth(p, classes)
	}
	if p.Shares != nil {
		l.mix(p, classes)
	}
	for r, c := range classes {
		p.Weight[r] *= l.Weigh(c)
		if int(c) == l.ignore {
			p.Counts[r] = 0
		}
	}
}

// Weigh implements ClassWeigher. It returns the weight that rows with the given target class have in the loss.
func (l CrossEntropy) Weigh(class int32) float32 {
	switch {
	case int(class) == l.ignore:
		return 0
	case l.weights != nil:
		return l.weights[class]
	}
	return 1
}

// smooth applies label smoothing to the loss and the gradient that are already in p. With smoothing s, it adds
// s*(x[class] - mean(x)) to the loss. That is equivalent to smoothing the target, because log(softmax(x)[c]) = x[c] -
// logsumexp(x).
func (l CrossEntropy) smooth(p *LossPass, classes []int32) {
	each := 1 / float32(l.classes)
	for r, c := range classes {
		x := p.X[r*l.classes:][:l.classes]
		mean := float32(float32(p.Engine().Sum(x)) * each)
		p.Loss[r] += float32(l.smoothing * (x[c] - mean))
		if p.DX != nil {
			dx := p.DX[r*l.classes:][:l.classes]
			for i := range dx {
				dx[i] -= float32(l.smoothing * each)
			}
			dx[c] += l.smoothing
		}
	}
}

// mix applies mixup to the loss and the gradient that are already in p. Each row is a mixture of two records, with the
// labels "class" and "other". mix moves the second record's fraction of the target probability from the first label to
// the second, which adds fraction*(x[class] - x[other]) to the loss. That holds because log(softmax(x)[c]) = x[c] -
// logsumexp(x).
func (l CrossEntropy) mix(p *LossPass, classes []int32) {
	for r, c := range classes {
		part := float32((1 - l.smoothing) * (1 - p.Shares[r/l.rows]))
		from, to := r*l.classes+int(c), r*l.classes+int(p.Others[r])
		p.Loss[r] += float32(part * (p.X[from] - p.X[to]))
		if p.DX != nil {
			p.DX[from] += part
			p.DX[to] -= part
		}
	}
}
