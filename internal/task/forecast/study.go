package forecast

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// study returns the analysis that measures each series' forecast errors on the held-out rows. It runs only for jobs
// that then retrain on all rows (data.refit), after which the errors can no longer be measured.
func study(j *heldout.Job) heldout.Study {
	o, fit := j.Output(), &j.Train.Fit
	if o == nil || !j.Refits || fit.Forecast == nil || o.Target.Kind != nn.TargetValue || !givesSteps(o.ModelOutput) || shapes.Size(o.Shape)%o.Size != 0 {
		return nil
	}
	middle := nearestToMedian(o.Quantiles)
	return heldout.Numbers(j, &heldout.Observer{Words: errorWords * o.Columns,
		Add: func(words []int32, column int, q []float64, y float64, covered bool) {
			point := q[middle]
			if point < 0 && slices.Contains(fit.Forecast.NonNegative, fit.Target[column].Name) {
				point = 0 // Clip at 0, as real predictions are.
			}
			addError(words[column*errorWords:], point-y, covered)
		},
		Conclude: func(r *heldout.Result, m *shard.Manifest, words []int32) {
			r.Series = seriesErrors(m, o.Columns, words)
		}})
}

// nearestToMedian returns the index of the quantile that is the point forecast.
func nearestToMedian(levels []float64) (middle int) {
	for i, level := range levels {
		if math.Abs(level-0.5) < math.Abs(levels[middle]-0.5) {
			middle = i
		}
	}
	return middle
}

// errorWords is the number of int32 values that are accumulated for each target column of a record. They are the number
// of values, the number inside the prediction interval, the sum of squared errors and the sum of absolute errors.
const errorWords = 4

func addError(words []int32, d float64, covered bool) {
	if words[0]++; covered {
		words[1]++
	}
	add := func(word *int32, x float64) {
		if sum := float64(heldout.Float(*word)) + x; sum < math.MaxFloat32 {
			*word = heldout.Word(float32(sum))
		} else { // Saturate the sum, because JSON can represent neither infinity nor NaN.
			*word = heldout.Word(math.MaxFloat32)
		}
	}
	add(&words[2], float64(d*d))
	add(&words[3], math.Abs(d))
}

// seriesErrors combines the per-record error sums into the RMSE, MAE and coverage of each series and target column.
func seriesErrors(m *shard.Manifest, columns int, words []int32) map[string][]heldout.Errors {
	all, perRecord := map[string][]heldout.Errors{}, errorWords*columns
	for _, series := range m.Series {
		own := words[:int(series.Records)*perRecord]
		words = words[len(own):]
		for c := range columns {
			var values, covered, squared, absolute float64
			for at := c * errorWords; at < len(own); at += perRecord {
				values, covered = values+float64(own[at]), covered+float64(own[at+1])
				squared, absolute = squared+float64(heldout.Float(own[at+2])), absolute+float64(heldout.Float(own[at+3]))
			}
			values = max(values, 1)
			all[series.Name] = append(all[series.Name], heldout.Errors{RMSE: float32(math.Sqrt(squared / values)), MAE: float32(absolute / values), Coverage: float32(covered / values)})
		}
	}
	return all
}
