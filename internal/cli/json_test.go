package cli

// What the tests read of the commands' JSON.
type (
	evalJSON struct {
		Loss    float64
		Metrics map[string]float64
	}
	generateJSON struct {
		Text         string
		Tokens       int
		FinishReason string `json:"finish_reason"`
	}
	predictJSON struct {
		Classes []classJSON
		Values  []float64
	}
	classJSON struct {
		Class       string
		Probability float64
		Records     int64
	}
	tallyJSON struct {
		Records int64
		Classes []classJSON
	}
	explainJSON struct {
		Change  *float64
		Effects []struct {
			Name, Column string
			Unknown      bool
			Effect       float64
		}
	}
)
