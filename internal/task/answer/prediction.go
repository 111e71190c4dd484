package answer

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Prediction holds a model's output for one record. A classifier sets Class, Probability and Classes. A token
// classifier sets Words and Entities. Most other models set Values.
type Prediction struct {
	// Record is the index of the record in its file or among the given values, counted from 0.
	Record int64
	// Line is the record's line in a table, counted from 1, or 0 if the record is not from a table. For a window of a
	// time series, it is the window's last line.
	Line int
	// File is the name of the image file, if the record is an image stored in a separate file. If the records come from
	// several tables, it is the name of the record's table.
	File string
	// ID is the record's key in a JSON file that is keyed by id, or its index in a pandas DataFrame. Otherwise it is
	// empty.
	ID string
	// Kept holds the record's values in the input columns that the caller asked to copy to the output.
	Kept []string
	// Warnings point out values in the record that are unlike anything in the training set, which makes the prediction
	// unreliable. Use dataset.WarningLog to collect the warnings of many records.
	Warnings []dataset.Warning
	// Forecast identifies the series and the times that a forecast is for. Values then has the shape (forecast steps,
	// target columns). Forecast is nil for other records.
	Forecast *dataset.Forecast

	// Class is the predicted class, and Probability is its probability. It is the most likely class, unless
	// Options.Threshold selects another.
	Class       string
	Probability float64
	// Classes holds the probability of every class, in the order of Model.Classes.
	Classes []Class
	// Values holds the predicted numbers in the units of the data, or an embedding.
	Values []float64
	// Probabilities is nil unless the model predicts a class for each position or pixel (see Output.Positions). Values
	// then holds the index of the most likely class at each position, in row-major order, and Probabilities holds the
	// probability of that class. In TargetValues, ignored positions are NaN.
	Probabilities []float64
	// Labels holds the labels of a multi-label target that exceed their thresholds, the most likely first. It is nil
	// for other targets. Values holds the probabilities of all labels, in the order of Output.Labels or, if each label
	// is a target column, of Output.Columns.
	Labels []Class
	// Quantiles holds the quantile levels of a quantile regression model, or nil. For each target value in turn, Values
	// holds the predictions at these levels in ascending order. The slice belongs to the model and must not be
	// modified.
	Quantiles []float64
	// Means holds the predicted mean of each target value, if the model predicts means in addition to quantiles.
	// Otherwise it is nil.
	Means []float64

	// Words holds the tag of each word if the model is a token classifier. Entities holds the named entities that those
	// tags mark. It is nil if the tags are of another kind, such as parts of speech.
	Words, Entities []Span

	// Items holds a recommender's best items for User, the best first. There are MaxItems of them, unless fewer are
	// available. Popular is true if the user has not liked any item, and therefore got the most popular items.
	Items   []Class
	User    string
	Popular bool

	// Anomaly holds the row's anomaly score if the model is an anomaly detector, and is otherwise nil.
	Anomaly *Anomaly

	// Text is the answer that a language model generated, and Tokens is its length in tokens. Stopped is true if the
	// model finished with an end token, which is included in Tokens.
	Text    string
	Tokens  int
	Stopped bool
	// Tools holds the tool definitions from the prompt as JSON. It is set only if model.ParseToolCallsOf needs them to
	// parse Text.
	Tools string

	// TargetClass or TargetValues holds the true answer, if the record includes it.
	TargetClass  string
	TargetValues []float64

	// Outputs holds a prediction for each output of a model with named outputs, in the job's order. The fields that
	// Prediction shares with OutputPrediction repeat the first output. Outputs is nil if the job file has no "outputs"
	// section.
	Outputs []OutputPrediction
}

// OutputPrediction is the prediction of one output of a model. Its fields have the same meaning as in [Prediction].
type OutputPrediction struct {
	// Name is the name of the layer that produces the output.
	Name        string
	Class       string
	Probability float64
	Classes     []Class
	Values      []float64
	Labels      []Class
	Quantiles   []float64
	// TargetClass or TargetValues holds the true answer, if the record includes it. Both are empty if the target is
	// missing or masked.
	TargetClass  string
	TargetValues []float64
	Means        []float64
}

// Output returns the prediction of the named output. An empty name selects the first or only output.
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

// Add adds the prediction of a model's next output to p. The first output is copied to p's top-level fields. Every
// output that has a name is also appended to p.Outputs.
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
	// Start and End are the span's offsets in Unicode code points, as in a Python slice, so End is exclusive. They
	// refer to the record's text or, if it is a list of words, to those words joined by spaces.
	Start int `json:"start"`
	End   int `json:"end"`
	// Probability is the probability of the tag. For an entity, it is the mean over the entity's words.
	Probability float64 `json:"probability"`
	// Target is the word's true tag, if the record includes it.
	Target string `json:"target,omitempty"`
}

// Spans returns the named entities that a token classifier has found. If the model's tags do not mark entities, it
// returns the tagged words instead.
func (p *Prediction) Spans() []Span {
	if p.Entities != nil {
		return p.Entities
	}
	return p.Words
}

// Anomaly describes how unusual a row is, and why.
type Anomaly struct {
	// Score is higher for more unusual rows. It is scaled so that 5% of the training rows score above 1.
	Score float64
	// Residual and Distance are the two components of the score: Score² = Residual² + Distance². Residual is above 0 if
	// a value contradicts the rest of the row, or differs in a column that was constant in training. Distance measures
	// how far the row lies from most training rows. Both are 0 for models of release 0.4 and for models of unfinished
	// jobs.
	Residual, Distance float64
	// Columns lists up to three columns that contribute most to the score, in descending order.
	Columns []UnusualColumn
}

// UnusualColumn is a column that contributes to the score of a row.
type UnusualColumn struct {
	Name string
	// Fraction is the column's contribution to the squared score, from 0 to 1.
	Fraction float64
	// Expected is the value that suits the rest of the row: a float64 for a number, a string for a category, a
	// date or a weekday, and otherwise nil.
	Expected any
}

// ForecastStep is the forecast for one time step of a series.
type ForecastStep struct {
	// Step is the number of rows between the end of the input window and this forecast. Time is the forecast's time,
	// formatted by dataset.Forecast.Time.
	Step int
	Time string
	// Columns holds the forecast of each target column, in the order of Output.Columns. It is empty if the target is a
	// class.
	Columns []ForecastValue
}

// ForecastValue is the forecast of one column, in the units of the data.
type ForecastValue struct {
	// Value is the point forecast. For a model that predicts quantiles, it is the quantile nearest to the median.
	Value float64
	// Quantiles holds the forecasts at the levels in Output.Quantiles, in ascending order. It is nil if the model
	// predicts no quantiles.
	Quantiles []float64
	// Actual is the true value from the file, and Naive is the seasonal naive forecast. Each is NaN if it is not known.
	Actual, Naive float64
	// Mean is the expected value, or NaN unless the model predicts it beside the quantiles. Unlike
	// medians, means can be added up over steps and series.
	Mean float64
}

// Steps splits a time series forecast into its time steps. It returns nil for other predictions.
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

// ToolCall is a function call that a language model has written in its answer.
type ToolCall struct {
	Name string `json:"name"`
	// Arguments holds the call's arguments as a JSON object.
	Arguments tokenizer.JSON `json:"arguments"`
}
