package model

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Prediction holds the output of a model for a record. A classifier gives Class, Probability and
// Classes, any other model Values.
type Prediction struct {
	// Record is the number of the record in its file, or among the given values, from 0.
	Record int64
	// Line is its line in a table, counted from 1; 0 if it is not from a table. A window
	// of a time series counts as its last line.
	Line int
	// File is the file of a picture that has one of its own.
	File string
	// Kept has the fields of the columns that were asked for.
	Kept []string
	// Warnings name values of the record that the training set has nothing like, so that the
	// prediction is unreliable. dataset.WarningLog collects those of many records.
	Warnings []dataset.Warning

	// Class is the likeliest class, and Probability what the model gives it.
	Class       string
	Probability float64
	// Classes are all classes, in the order of Model.Classes.
	Classes []Class
	// Values are numbers in the units of the data.
	Values []float64

	// TargetClass or TargetValues is what should come out, if the records say it.
	TargetClass  string
	TargetValues []float64
}

// Class is a class with its probability.
type Class struct {
	Name        string
	Probability float64
}

// Top returns the n likeliest classes, the likeliest first.
func (p *Prediction) Top(n int) []Class {
	sorted := slices.Clone(p.Classes)
	slices.SortStableFunc(sorted, func(a, b Class) int { return cmp.Compare(b.Probability, a.Probability) })
	return sorted[:min(max(n, 0), len(sorted))]
}

// Classifies reports whether the model gives one class for each record.
func (m *Model) Classifies() bool {
	t := m.parts.Data.Input.Target
	return t.Kind == shard.Class && len(t.Shape) == 0 && !m.parts.Plan.OwnTarget()
}

// Classes returns the names of the classes in the order of the network's outputs; those
// without a name in the data are called by their number.
func (m *Model) Classes() []string {
	names := make([]string, m.parts.Data.Input.Target.Classes)
	for i := range names {
		names[i] = m.className(i)
	}
	return names
}

func (m *Model) className(i int) string {
	names := m.parts.Data.Fit.Classes
	if len(names) == 0 {
		names = m.parts.Data.Fit.Vocabulary
	}
	if i < len(names) {
		return names[i]
	}
	return strconv.Itoa(i)
}

// interpret sets what p says by the network's output y for a row of b.
func (m *Model) interpret(p *Prediction, y []float32, b *nn.Batch, row int) {
	if m.Classifies() {
		best, probabilities := m.probabilities(y)
		p.Classes = make([]Class, len(probabilities))
		for i, v := range probabilities {
			p.Classes[i] = Class{m.className(i), v}
		}
		p.Class, p.Probability = p.Classes[best].Name, p.Classes[best].Probability
		if row < len(b.Classes) {
			p.TargetClass = m.className(int(b.Classes[row]))
		}
		return
	}
	p.Values = m.inUnits(m.outputs(y))
	if n := len(y); !m.parts.Plan.OwnTarget() && len(b.Y) >= (row+1)*n {
		p.TargetValues = m.inUnits(b.Y[row*n:][:n])
	}
}

// probabilities reads y as one number for each class, or as one number for the second of
// two. best is the likeliest class. A network that ends in softmax or sigmoid gives
// probabilities; any other gives their logarithms, up to a constant, or their logit.
func (m *Model) probabilities(y []float32) (best int, p []float64) {
	if len(y) == 1 {
		second := float64(y[0])
		if m.ending != "sigmoid" {
			second = sigmoid(second)
		}
		if second > 0.5 {
			best = 1
		}
		return best, []float64{1 - second, second}
	}
	for i, v := range y {
		if v > y[best] {
			best = i
		}
	}
	p = make([]float64, len(y))
	if m.ending == "softmax" {
		for i, v := range y {
			p[i] = float64(v)
		}
		return best, p
	}
	sum := 0.0
	for i, v := range y {
		p[i] = math.Exp(float64(v - y[best]))
		sum += p[i]
	}
	for i := range p {
		p[i] /= sum
	}
	return best, p
}

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

// outputs returns what the network predicts where its target is numbers. Trained by
// binary cross-entropy without a sigmoid at its end, it gives their logits.
func (m *Model) outputs(y []float32) []float32 {
	if m.parts.Plan.Drawn() || m.parts.Job.Net.Loss.Kind != "binary_cross_entropy" || m.ending == "sigmoid" {
		return y
	}
	out := make([]float32, len(y))
	for i, v := range y {
		out[i] = float32(sigmoid(float64(v)))
	}
	return out
}

// inUnits returns numbers as the data have them. Those of an autoencoder are as the
// network reads them.
func (m *Model) inUnits(y []float32) []float64 {
	fit := m.parts.Data.Fit.Target
	if m.parts.Plan.OwnTarget() {
		fit = nil
	}
	out := make([]float64, len(y))
	for i, v := range y {
		out[i] = float64(v)
		if i < len(fit) && fit[i].Scale != 0 {
			out[i] = float64(float64(v)*fit[i].Scale) + fit[i].Shift
		}
	}
	return out
}
