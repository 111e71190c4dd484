package jobjson

// NewValues is a job's second score, for a table with a column whose values repeat and explain much of the target. The
// usual score is for values that the model knows. This one comes from a second training, which is tested on values that
// it has not seen.
type NewValues struct {
	Column string `json:"column"`
	// Unmeasured says why there is no second score. It is empty if there is one.
	Unmeasured string  `json:"unmeasured,omitempty"`
	Loss       Number  `json:"loss,omitzero"`
	Metrics    Metrics `json:"metrics,omitempty"`
	// Sample is the approximate number of rows that the second training used, if the table has more.
	Sample int64 `json:"sample,omitempty"`
}
