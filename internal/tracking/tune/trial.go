package tune

import (
	"encoding/json"
	"math"
	"slices"
)

// Trial is one training of a search. Names may be added, never changed: studies are kept.
type Trial struct {
	Number   int       `json:"number"` // from 0
	Settings []string  `json:"settings"`
	Places   []float64 `json:"places"` // of the values in the ranges of the fields, from 0 to 1
	Job      string    `json:"job,omitempty"`
	// Results are the figures after each epoch; lower is better.
	Results []result `json:"results"`
	// Stopped is the number of epochs after which the trial was worse than others; 0 if it
	// went to its end.
	Stopped int    `json:"stopped,omitempty"`
	Error   string `json:"error,omitempty"`
	Done    bool   `json:"done"`
}

// result is a float64 whose NaN and infinities JSON writes as null.
type result float64

func (r result) MarshalJSON() ([]byte, error) {
	if math.IsNaN(float64(r)) || math.IsInf(float64(r), 0) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(r))
}

func (r *result) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		*r = result(math.NaN())
		return nil
	}
	return json.Unmarshal(text, (*float64)(r))
}

// value returns the best result of the epochs that count, NaN if there is none.
func (t *Trial) value() float64 {
	epochs := len(t.Results)
	if t.Stopped > 0 {
		epochs = min(epochs, t.Stopped)
	}
	return t.after(epochs)
}

// after returns the best result of the first epochs.
func (t *Trial) after(epochs int) float64 {
	best := math.NaN()
	for _, r := range t.Results[:min(epochs, len(t.Results))] {
		if v := float64(r); !math.IsNaN(v) && !(v >= best) {
			best = v
		}
	}
	return best
}

// keep is the share of trials that go on at a rung, one in keep.
const keep = 3

// rungs returns the epochs after which bad trials stop.
func rungs(epochs int) []int {
	var out []int
	for n := (epochs + keep - 1) / keep; n >= 1 && n < epochs; n = (n + keep - 1) / keep {
		out = append(out, n)
		if n == 1 {
			break
		}
	}
	slices.Reverse(out)
	return out[max(0, len(out)-3):]
}

// stops decides whether a trial stops at a rung. It depends on the trials before it alone;
// known is false as long as one of these is still on its way there.
func stops(trials []Trial, number, rung int) (stop, known bool) {
	own := trials[number].after(rung)
	better, there := 0, 1
	for i := range trials[:number] {
		t := &trials[i]
		switch {
		case t.Stopped > 0 && t.Stopped < rung || t.Done && len(t.Results) < rung:
			continue // it never gets there
		case len(t.Results) < rung:
			return false, false
		}
		there++
		if v := t.after(rung); v < own || math.IsNaN(own) {
			better++
		}
	}
	return there >= keep && better >= (there+keep-1)/keep, true
}
