package prepare

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// completeAnomalies fills in an autoencoder of a table without a target. The rows contain the anomalies, which
// the model must not learn: it is small, has a robust loss, and trains briefly. bench/anomalies.py measures the result.
func (a *auto) completeAnomalies(ctx context.Context) error {
	if a.Auto.TextEncoder+a.Auto.ImageEncoder != "" || a.Net.Recipe.Kind == "variational_autoencoder" {
		return nn.Error{Path: "model", Msg: "the default model for anomalies has no encoder and is not variational; remove that, or list the layers"}
	}
	if _, err := a.profile(ctx); err != nil {
		return err
	}
	columns := a.chooseScored()
	if columns == 0 {
		msg := "no column is left to score: all are constant, identifiers, texts or images; give one the type number, category, date or list"
		for _, w := range a.table.Warnings {
			if w.Column == "" { // of the whole file, which may be misread
				msg += "\n" + w.Message
			}
		}
		return nn.Error{Path: "data.columns", Msg: msg}
	}
	options := a.table.Options()
	a.replace("data.columns", options["columns"])
	delete(options, "columns")
	a.setAll("data", options)
	a.setAll("data", object{"missing": "median", "missing_indicator": true, "unknown": "zero", "normalise": "quantile_tails"})

	const width = 64
	code := width
	if recipe := a.Net.Recipe; recipe.Kind == "denoising_autoencoder" {
		a.replace("recipe", object{recipe.Kind: overlay(object{"noise": 0.3, "mask": 0.3}, recipe.Fields)})
	} else { // only a bottleneck keeps it from copying
		code = min(max(columns/2, 1), width)
	}
	a.replace("model", list{object{"dense": width}, "relu", object{"dense": code}, "relu", "dense"})
	a.set("loss", "huber")
	a.setTraining(autoTraining{optimizer: object{"lr": 0.01, "weight_decay": 0.05}, steps: 600, minEpochs: 1, maxEpochs: 60,
		sizing: sizing{batch: 64, maxBatch: 4096, enoughSteps: maxTableSteps, lane: 32}}, int(a.table.Rows))
	return nil
}

// chooseScored ignores the columns that an autoencoder cannot reconstruct, and returns the number of the others.
func (a *auto) chooseScored() (columns int) {
	given := a.Data.Options.(*dataset.CSV)
	for i := range a.table.Columns {
		switch c := &a.table.Columns[i]; {
		case slices.Contains([]string{profile.Text, profile.Image, typeID}, c.Type):
			c.Type, c.Reason = profile.Ignore, c.Type+": not scored"
		case c.Type != profile.Ignore && c.Name != given.Weight:
			columns++
		}
	}
	return columns
}
