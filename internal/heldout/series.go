package heldout

import "math"

// Errors holds the errors of the forecasts of one column of one series, in the units of the data.
type Errors struct {
	RMSE float32 `json:"rmse"`
	MAE  float32 `json:"mae"`
	// Coverage is that of Intervals.Checked if there is one, and otherwise that of the network's quantiles.
	Coverage float32 `json:"coverage"`
}

// errorWords are those of a record's column: the values, the covered ones, and the sums of squared and absolute errors.
const errorWords = 4

func addError(words []int32, d float64, covered bool) {
	if words[0]++; covered {
		words[1]++
	}
	add := func(word *int32, x float64) {
		if sum := float64(floatOf(*word)) + x; sum < math.MaxFloat32 {
			*word = wordOf(float32(sum))
		} else { // JSON has neither infinity nor NaN
			*word = wordOf(math.MaxFloat32)
		}
	}
	add(&words[2], float64(d*d))
	add(&words[3], math.Abs(d))
}

// seriesErrors adds up the errors of the records of each series.
func (t *Accumulator) seriesErrors() map[string][]Errors {
	all, words := map[string][]Errors{}, t.records
	for _, series := range t.data.Series {
		own := words[:int(series.Records)*t.perRecord]
		words = words[len(own):]
		for c := range t.study.columns {
			var values, covered, squared, absolute float64
			for at := c * errorWords; at < len(own); at += t.perRecord {
				values, covered = values+float64(own[at]), covered+float64(own[at+1])
				squared, absolute = squared+float64(floatOf(own[at+2])), absolute+float64(floatOf(own[at+3]))
			}
			values = max(values, 1)
			all[series.Name] = append(all[series.Name], Errors{float32(math.Sqrt(squared / values)), float32(absolute / values), float32(covered / values)})
		}
	}
	return all
}
