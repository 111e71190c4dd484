package model

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// Prediction holds the output of a model for a record. A classifier gives Class, Probability and
// Classes, a token classifier Words and Entities, any other model Values.
type Prediction struct {
	// Record is the number of the record in its file, or among the given values, from 0.
	Record int64
	// Line is its line in a table, counted from 1; 0 if it is not from a table. A window
	// of a time series counts as its last line.
	Line int
	// File is the file of an image that has one of its own.
	File string
	// Kept has the fields of the columns that were asked for.
	Kept []string
	// Warnings name values of the record that the training set has nothing like, so that the
	// prediction is unreliable. dataset.WarningLog collects those of many records.
	Warnings []dataset.Warning
	// Forecast names the series and the times that the window of a series predicts; Values are then
	// (steps, target columns). It is nil for other records.
	Forecast *dataset.Forecast

	// Class is the likeliest class, or that of Options.Threshold, and Probability what the model gives it.
	Class       string
	Probability float64
	// Classes are all classes, in the order of Model.Classes.
	Classes []Class
	// Values are numbers in the units of the data, or an embedding.
	Values []float64
	// Labels are those of a multi-label target with a probability above one half, the likeliest
	// first; nil for other targets. Values has all probabilities, in the order of Output.Labels or,
	// if each label is a target column, of Output.Columns.
	Labels []Class
	// Quantiles are the levels of a model of quantiles, or nil. Values has them in a row, ascending, for
	// every number of the target. The slice belongs to the model.
	Quantiles []float64
	// Means has the mean of every number of the target if the model predicts it beside the quantiles, or is nil.
	Means []float64

	// Words has the tag of each word, if the model TagsWords. Entities are what these tags mark; nil if they
	// are of another kind, such as parts of speech.
	Words, Entities []Span

	// Items are the best items that User does not have, the best first, if the model Recommends: MaxItems, or
	// all that are left. Popular says that they are the most popular ones, as the user has no liked item.
	Items   []Class
	User    string
	Popular bool

	// Anomaly is the score of a row, if the model FindsAnomalies; otherwise nil.
	Anomaly *Anomaly

	// TargetClass or TargetValues is what should come out, if the records say it.
	TargetClass  string
	TargetValues []float64

	// Outputs holds a prediction for each of the job's outputs, in order; the fields above repeat the
	// first. It is nil if the job lists no outputs.
	Outputs []OutputPrediction
}

// OutputPrediction is what one output predicts. Its fields are those of Prediction.
type OutputPrediction struct {
	// Name is that of the output's layer.
	Name        string
	Class       string
	Probability float64
	Classes     []Class
	Values      []float64
	Labels      []Class
	Quantiles   []float64
	// TargetClass and TargetValues are also empty if the target is missing or masked.
	TargetClass  string
	TargetValues []float64
	Means        []float64
}

// Output returns the prediction of the output with a name; "" names the first or only one.
func (p *Prediction) Output(name string) (o OutputPrediction, ok bool) {
	for _, o := range p.Outputs {
		if o.Name == name || name == "" {
			return o, true
		}
	}
	if name != "" {
		return o, false
	}
	return OutputPrediction{"", p.Class, p.Probability, p.Classes, p.Values, p.Labels, p.Quantiles, p.TargetClass, p.TargetValues, p.Means}, true
}

// add sets the prediction of the next output.
func (p *Prediction) add(o OutputPrediction) {
	if len(p.Outputs) == 0 {
		p.Class, p.Probability, p.Classes, p.Values, p.Means = o.Class, o.Probability, o.Classes, o.Values, o.Means
		p.Labels, p.Quantiles, p.TargetClass, p.TargetValues = o.Labels, o.Quantiles, o.TargetClass, o.TargetValues
	}
	if o.Name != "" {
		p.Outputs = append(p.Outputs, o)
	}
}

// Class is a class with its probability.
type Class struct {
	Name        string
	Probability float64
}

// Top returns the n likeliest classes, the likeliest first.
func (p *Prediction) Top(n int) []Class { return OutputPrediction{Classes: p.Classes}.Top(n) }

// Top returns the n likeliest classes, the likeliest first.
func (p OutputPrediction) Top(n int) []Class {
	sorted := slices.Clone(p.Classes)
	slices.SortStableFunc(sorted, func(a, b Class) int { return cmp.Compare(b.Probability, a.Probability) })
	return sorted[:min(max(n, 0), len(sorted))]
}
