package anomaly

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// complete fills in an autoencoder of a table without a target. The rows contain the anomalies, which
// the model must not learn: it is small, has a robust loss, and trains briefly. bench/anomalies.py measures the result.
func complete(ctx context.Context, a *draft.AutoJob) error {
	if a.Auto.TextEncoder+a.Auto.ImageEncoder != "" || a.Net.Recipe.Kind == "variational_autoencoder" {
		return nn.Error{Path: "model", Msg: "the default model for anomalies has no encoder and is not variational; remove that, or list the layers"}
	}
	if _, err := a.Profile(ctx); err != nil {
		return err
	}
	columns := chooseScored(a)
	if columns == 0 {
		msg := "no column is left to score: all are constant, identifiers, texts or images; give one the type number, category, date or list"
		for _, w := range a.Table.Warnings {
			if w.Column == "" { // of the whole file, which may be misread
				msg += "\n" + w.Message
			}
		}
		return nn.Error{Path: "data.columns", Msg: msg}
	}
	options := a.Table.Options()
	a.Replace("data.columns", options["columns"])
	delete(options, "columns")
	a.SetAll("data", options)
	a.SetAll("data", object{"missing": "median", "missing_indicator": true, "unknown": "zero", "normalise": "quantile_tails"})

	const width = 64
	code := width
	if recipe := a.Net.Recipe; recipe.Kind == "denoising_autoencoder" {
		a.Replace("recipe", object{recipe.Kind: draft.Overlay(object{"noise": 0.3, "mask": 0.3}, recipe.Fields)})
	} else { // only a bottleneck keeps it from copying
		code = min(max(columns/2, 1), width)
	}
	a.Replace("model", list{object{"dense": width}, "relu", object{"dense": code}, "relu", "dense"})
	a.Set("loss", "huber")
	a.SetTraining(draft.AutoTraining{Optimizer: object{"lr": 0.01, "weight_decay": 0.05}, Steps: 600, MinEpochs: 1, MaxEpochs: 60,
		Sizing: draft.Sizing{Batch: 64, MaxBatch: 4096, EnoughSteps: 4000, Lane: 32}}, int(a.Table.Rows))
	return nil
}

// chooseScored ignores the columns that an autoencoder cannot reconstruct, and returns the number of the others.
func chooseScored(a *draft.AutoJob) (columns int) {
	given := a.Data.Options.(*dataset.CSV)
	for i := range a.Table.Columns {
		switch c := &a.Table.Columns[i]; {
		case slices.Contains([]string{profile.Text, profile.Image, draft.TypeID}, c.Type):
			c.Type, c.Reason = profile.Ignore, c.Type+": not scored"
		case c.Type != profile.Ignore && c.Name != given.Weight:
			columns++
		}
	}
	return columns
}
