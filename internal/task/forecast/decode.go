package forecast

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// OfNumbers reports whether a model forecasts numeric columns of time series.
func OfNumbers(m task.Model) bool {
	return is(m.Job()) && len(m.Outputs()[0].Columns) > 0 && !m.Plan().Drawn() && givesSteps(m.Plan().Outputs()[0])
}

// givesSteps reports whether an output holds the predicted values of the forecast steps. An output that feeds a
// composed loss may hold anything, so it does not count.
func givesSteps(o nn.ModelOutput) bool { return o.Predicts == nil && o.BaseLoss != "raw" }

func decoder(m task.Model) (task.Decode, error) {
	if !OfNumbers(m) || m.Plan().OwnTarget() {
		return nil, nil
	}
	return func(_ context.Context, net task.Network, b *task.Batch) error {
		err := net.Fill(b)
		for i := range b.Answers {
			a := &b.Answers[i]
			if only, _ := a.Output(""); a.Outputs == nil {
				clip(only, a.Forecast)
			}
			for _, o := range a.Outputs {
				clip(o, a.Forecast)
			}
		}
		return err
	}, nil
}

// clip sets predictions to 0 if they are below their target column's threshold for counting as zero (see
// dataset.Forecast.Floor). A small positive mean is kept, and so is a small positive forecast of a model without
// quantiles. The forecast f may be nil.
func clip(o answer.OutputPrediction, f *dataset.Forecast) {
	levels := max(len(o.Quantiles), 1)
	if f == nil || len(o.Values) != levels*len(f.Actual) {
		return
	}
	for i, v := range o.Values {
		if floor := f.Floor(i / levels); v < floor && (v < 0 || o.Quantiles != nil) {
			o.Values[i] = 0
		}
	}
	for i, v := range o.Means {
		o.Means[i] = max(v, min(f.Floor(i), 0))
	}
}
