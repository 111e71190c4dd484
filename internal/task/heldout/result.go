package heldout

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"
)

// Result holds the calibrations and other results that a job has computed from its held-out records after training.
type Result struct {
	// Refitted is true if the model was afterwards retrained on all records, including the held-out ones (data.refit).
	Refitted bool `json:"refitted,omitempty"`
	// Intervals is the calibration of the prediction intervals. It is nil unless the job calibrates its quantiles.
	Intervals *Intervals `json:"intervals,omitempty"`
	// Temperature is the result of temperature scaling. It is nil unless the job calibrates the probabilities of
	// classes.
	Temperature *Temperature `json:"temperature,omitempty"`
	// Threshold is the decision threshold of a binary classifier. It is nil unless the job classifies a table into two
	// classes, and both classes occur in its validation records.
	Threshold *Threshold `json:"threshold,omitempty"`
	// Labels holds the decision thresholds of a multi-label classifier. It is nil unless the job sets tune_thresholds.
	Labels *LabelThresholds `json:"label_thresholds,omitempty"`
	// Series maps each time series to the forecast errors of its target columns. They are measured before the refit, on
	// the test records or, without those, on the validation records.
	Series map[string][]Errors `json:"series,omitempty"`
	// Anomalies holds the scales that normalize the scores of an anomaly detector. They are measured on training rows.
	Anomalies *detector.Scales `json:"anomalies,omitempty"`
	// Answers holds the scores of a language model's generated answers. It is nil unless the job sets score_answers.
	Answers *Answers `json:"answers,omitempty"`
	// Changed holds examples of generated answers that training has changed. They are kept here instead of in
	// Answers.Changed because they quote held-out records, and so must not be written to the model file.
	Changed []Change `json:"-"`
}

// Threshold is the decision threshold with the best F1 on the validation records.
type Threshold struct {
	// Class is the rarer class in the validation records. It is predicted if its probability is at least Probability.
	Class       string  `json:"class"`
	Probability float64 `json:"probability"`
	// Validation and Test hold the counts at this threshold on each split. Test is nil if the job has no test set. The
	// validation counts are optimistic, because the threshold was chosen on them.
	Validation Flagged  `json:"validation"`
	Test       *Flagged `json:"test,omitempty"`
}

// Flagged holds the counts from which precision and recall are computed at a decision threshold.
type Flagged struct {
	// Actual is the number of records that belong to the positive class. Predicted is the number of records whose
	// probability reaches the threshold. Correct is the number of records that meet both conditions.
	Actual    int `json:"actual"`
	Predicted int `json:"predicted"`
	Correct   int `json:"correct"`
	// Weights holds the total weights of the same records. It is zero unless the job weights its rows.
	Weights metric.Counts `json:"weights,omitzero"`
}

// counts returns the total weights of the records or, if they have none, their numbers.
func (f Flagged) counts() metric.Counts {
	return cmp.Or(f.Weights, metric.Counts{Actual: float64(f.Actual), Predicted: float64(f.Predicted), Correct: float64(f.Correct)})
}

// Precision returns the weighted fraction of the predicted positives that are true positives, or 0 if there are none.
func (f Flagged) Precision() float64 { return f.counts().Correct / cmp.Or(f.counts().Predicted, 1) }

// Recall returns the weighted fraction of the actual positives that are predicted as positive, or 0 if there are none.
func (f Flagged) Recall() float64 { return f.counts().Correct / cmp.Or(f.counts().Actual, 1) }

// Errors holds the errors of the forecasts of one column of one series, in the units of the data.
type Errors struct {
	RMSE float32 `json:"rmse"`
	MAE  float32 `json:"mae"`
	// Coverage is the fraction of values inside the prediction interval. The interval is calibrated on the validation
	// set if the job has both held-out sets (as for Intervals.Checked), and is otherwise uncalibrated.
	Coverage float32 `json:"coverage"`
}
