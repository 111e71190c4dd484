package model

import "github.com/lockstep-ml/lockstep/internal/task/answer"

// These types hold the results of a model. The tasks fill them in, so they are declared in package [answer]. This
// command lists their fields:
//
//	go doc -all github.com/lockstep-ml/lockstep/internal/task/answer
type (
	// Anomaly describes how unusual a row is, and why.
	Anomaly = answer.Anomaly

	// Class is a class with its probability.
	Class = answer.Class

	// ForecastStep is the forecast for one time step of a series.
	ForecastStep = answer.ForecastStep

	// ForecastValue is the forecast of one column, in the units of the data.
	ForecastValue = answer.ForecastValue

	// Output describes one output of a model.
	Output = answer.Output

	// OutputPrediction is the prediction of one output of a model. Its fields have the same meaning as in
	// [Prediction].
	OutputPrediction = answer.OutputPrediction

	// Prediction holds a model's output for one record. A classifier sets Class, Probability and Classes. A token
	// classifier sets Words and Entities. Most other models set Values. To see all fields, run
	//
	//	go doc github.com/lockstep-ml/lockstep/internal/task/answer.Prediction
	Prediction = answer.Prediction

	// Span is a word with its tag, such as B-PER, or an entity with its type, such as PER.
	Span = answer.Span

	// ToolCall is a function call that a language model has written in its answer.
	ToolCall = answer.ToolCall

	// UnusualColumn is a column that contributes to the score of a row.
	UnusualColumn = answer.UnusualColumn
)
