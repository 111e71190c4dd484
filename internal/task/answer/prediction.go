package answer

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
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
	// ID is the key of a record in JSON that is keyed by id, or its index in a frame of pandas; otherwise "".
	ID string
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
	// Probabilities is nil unless the output has Positions. Values then has the number of the likeliest class at
	// each, in row-major order, and Probabilities what the model gives it. Ignored TargetValues are NaN.
	Probabilities []float64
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

	// Items are the best items for User, the best first, if the model Recommends: MaxItems, or
	// all that are left. Popular says that they are the most popular ones, as the user has no liked item.
	Items   []Class
	User    string
	Popular bool

	// Anomaly is the score of a row, if the model FindsAnomalies; otherwise nil.
	Anomaly *Anomaly

	// Text is the answer of a language model. It has Tokens tokens, the last of which is an end token if the model Stopped.
	Text    string
	Tokens  int
	Stopped bool
	// Tools has the tools of its prompt as JSON, if model.ParseToolCallsOf needs them for the Text.
	Tools string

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

// Add sets the prediction of the next output.
func Add(p *Prediction, o OutputPrediction) {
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

// Span is a word with its tag, such as B-PER, or an entity with its type, such as PER.
type Span struct {
	Text string `json:"text"`
	// Tag is "" for a word that has no token, such as an invisible character.
	Tag string `json:"tag"`
	// Start and End, exclusive, count Unicode code points as Python does: in the text of the record, or in
	// its words joined by spaces.
	Start int `json:"start"`
	End   int `json:"end"`
	// Probability is that of the tag; for an entity, the mean over its words.
	Probability float64 `json:"probability"`
	// Target is the tag that a word should get, if the record says it.
	Target string `json:"target,omitempty"`
}

// Spans returns the entities or, if the tags mark none, the words.
func (p *Prediction) Spans() []Span {
	if p.Entities != nil {
		return p.Entities
	}
	return p.Words
}

// Anomaly says how unusual a row is, and why.
type Anomaly struct {
	// Score is higher for more unusual rows. One in twenty training rows has more than 1.
	Score float64
	// Residual and Distance are the two reasons, whose squares add up to that of Score. Residual is above 0 if a
	// value contradicts the rest of the row, or was constant in training. Distance is how far the row is from the most
	// similar training rows. Both are 0 in models of release 0.4, and in those of unfinished jobs.
	Residual, Distance float64
	// Columns are up to three that contribute most to the score, the largest first.
	Columns []UnusualColumn
}

// UnusualColumn is a column that contributes to the score of a row.
type UnusualColumn struct {
	Name string
	// Fraction is its part of the squared score, from 0 to 1.
	Fraction float64
	// Expected is the value that suits the rest of the row: a float64 for a number, a string for a category, a
	// date or a weekday, and otherwise nil.
	Expected any
}

// ForecastStep is the forecast for one time step of a series.
type ForecastStep struct {
	// Step counts the rows from the end of the window. Time is as dataset.Forecast.Time gives it.
	Step int
	Time string
	// Columns are in the order of Output.Columns. There are none for a target of classes.
	Columns []ForecastValue
}

// ForecastValue is the forecast of one column, in the units of the data.
type ForecastValue struct {
	// Value is the point forecast: of quantiles, the one nearest to the median.
	Value float64
	// Quantiles are the values at the levels of Output.Quantiles, ascending; nil without any.
	Quantiles []float64
	// Actual is the value in the file and Naive the seasonal naive forecast; NaN if they are not known.
	Actual, Naive float64
	// Mean is the expected value, or NaN unless the model predicts it beside the quantiles. Unlike
	// medians, means can be added up over steps and series.
	Mean float64
}

// Steps returns the prediction of a series row by row, or nil for other predictions.
func (p *Prediction) Steps() []ForecastStep {
	f := p.Forecast
	if f == nil || f.Steps == 0 {
		return nil
	}
	levels, middle := max(len(p.Quantiles), 1), 0
	for i, level := range p.Quantiles {
		if math.Abs(level-0.5) < math.Abs(p.Quantiles[middle]-0.5) {
			middle = i
		}
	}
	steps := make([]ForecastStep, f.Steps)
	for i := range steps {
		steps[i] = ForecastStep{Step: f.FirstStep + i, Time: f.Time(i)}
	}
	if len(p.Values) != levels*len(f.Actual) {
		return steps
	}
	values := make([]ForecastValue, len(f.Actual))
	for i := range values {
		if values[i] = (ForecastValue{Value: p.Values[i*levels+middle], Actual: f.Actual[i], Naive: f.Naive[i], Mean: math.NaN()}); p.Quantiles != nil {
			values[i].Quantiles = p.Values[i*levels:][:levels]
		}
		if p.Means != nil {
			values[i].Mean = p.Means[i]
		}
	}
	for i, columns := 0, len(values)/f.Steps; i < f.Steps; i++ {
		steps[i].Columns = values[i*columns:][:columns]
	}
	return steps
}

// ToolCall is a call of a function in an answer.
type ToolCall struct {
	Name string `json:"name"`
	// Arguments is an object.
	Arguments tokenizer.JSON `json:"arguments"`
}
