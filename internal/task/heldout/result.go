package heldout

import "github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"

// Result holds what a job has learned from its held-out records.
type Result struct {
	// Refitted means that the weights were trained on these records afterwards: see data.refit.
	Refitted bool `json:"refitted,omitempty"`
	// Intervals is nil unless the job calibrates its quantiles.
	Intervals *Intervals `json:"intervals,omitempty"`
	// Temperature is nil unless the job calibrates the probabilities of classes.
	Temperature *Temperature `json:"temperature,omitempty"`
	// Threshold is nil unless the job has a table with two classes, and both among its validation records.
	Threshold *Threshold `json:"threshold,omitempty"`
	// Series has the errors before a refit, on the test or else the validation records, by series and target column.
	Series map[string][]Errors `json:"series,omitempty"`
	// Anomalies scales the scores of a model that finds anomalies. It is measured on training rows.
	Anomalies *detector.Scales `json:"anomalies,omitempty"`
	// Answers is nil unless the job has score_answers.
	Answers *Answers `json:"answers,omitempty"`
	// Changed has what Answers.Changed lacks here: it quotes records, so it must not reach the model file.
	Changed []Change `json:"-"`
}

// Threshold is the decision threshold with the best F1 on the validation records.
type Threshold struct {
	// Class is the rarer class there. It is predicted if its probability is at least Probability.
	Class       string  `json:"class"`
	Probability float64 `json:"probability"`
	// Test counts the test records; nil if the job has none. Validation has chosen the threshold, so it looks too good.
	Validation Flagged  `json:"validation"`
	Test       *Flagged `json:"test,omitempty"`
}

// Flagged counts records at a threshold.
type Flagged struct {
	// Actual records have the class, Predicted ones reach the threshold, and Correct ones do both.
	Actual    int `json:"actual"`
	Predicted int `json:"predicted"`
	Correct   int `json:"correct"`
}

// Precision returns the fraction of the predicted records that have the class; 0 if there are none.
func (f Flagged) Precision() float64 { return float64(f.Correct) / float64(max(f.Predicted, 1)) }

// Recall returns the fraction of the records of the class that are predicted; 0 if there are none.
func (f Flagged) Recall() float64 { return float64(f.Correct) / float64(max(f.Actual, 1)) }

// Errors holds the errors of the forecasts of one column of one series, in the units of the data.
type Errors struct {
	RMSE float32 `json:"rmse"`
	MAE  float32 `json:"mae"`
	// Coverage is that of Intervals.Checked if there is one, and otherwise that of the network's quantiles.
	Coverage float32 `json:"coverage"`
}
