package anomaly

import (
	"context"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// complete chooses an autoencoder and its training settings for a table without a target. The training rows contain the
// anomalies, which the model must not learn to reconstruct. The model is therefore small, has a robust loss, and trains
// only briefly. bench/anomalies.py measures the result.
func complete(ctx context.Context, a *draft.AutoJob) error {
	if a.Auto.TextEncoder+a.Auto.ImageEncoder != "" {
		return nn.Error{Path: "model", Msg: "the default model for anomaly detection cannot use a pretrained encoder; remove the " +
			"encoder, or list the layers in model"}
	}
	if a.Net.Recipe.Kind == "variational_autoencoder" {
		return nn.Error{Path: "model", Msg: "the default model for anomaly detection cannot be trained as a variational_autoencoder; " +
			"remove the job's recipe field, or list the layers in model"}
	}
	if _, err := a.Profile(ctx); err != nil {
		return err
	}
	columns := chooseScored(a)
	if columns == 0 {
		msg := "no column is usable for anomaly detection, because all are constant, identifiers, texts or images; " +
			"give at least one column the type number, category, date, list or vector"
		for _, w := range a.Table.Warnings {
			if w.Column == "" { // Include warnings about the whole file, which may have been misread.
				msg += "\n" + w.Message
			}
		}
		return nn.Error{Path: "data.columns", Msg: msg}
	}
	options := a.Table.Options()
	a.Replace("data.columns", options["columns"])
	delete(options, "columns")
	a.SetAll("data", options)
	a.SetZones()
	a.SetAll("data", object{"missing": "median", "missing_indicator": true, "unknown": "zero", "normalise": "quantile_tails"})

	const width = 64
	code := width
	if recipe := a.Net.Recipe; recipe.Kind == "denoising_autoencoder" {
		corruption := object{"noise": 0, "mask": 0.3}
		// The job has turned masking off, so corrupt the input with noise instead.
		if mask, _ := recipe.Fields["mask"].(float64); recipe.Fields["mask"] != nil && mask == 0 {
			corruption["noise"] = 0.3
		}
		a.Replace("recipe", object{recipe.Kind: draft.Overlay(corruption, recipe.Fields)})
	} else { // Without input corruption, only a bottleneck keeps the autoencoder from copying its input.
		code = min(max(columns/2, 1), width)
	}
	a.Replace("model", list{object{"dense": width}, "relu", object{"dense": code}, "relu", "dense"})
	a.Set("loss", "huber")
	a.SetTraining(draft.AutoTraining{Optimizer: object{"lr": 0.01, "weight_decay": 0.05}, Steps: 2000, MinEpochs: 1, MaxEpochs: 150,
		Sizing: draft.Sizing{Batch: 64, MaxBatch: 4096, EnoughSteps: 4000, Lane: 32}}, int(a.Table.Rows))
	return nil
}

// chooseScored decides which columns contribute to the anomaly score. It ignores columns that an autoencoder cannot
// reconstruct, and keeps constant columns, in which any change is unusual. It returns the number of contributing
// columns that are not constant.
func chooseScored(a *draft.AutoJob) (columns int) {
	given := a.Data.Options.(*dataset.CSV)
	for i := range a.Table.Columns {
		switch c := &a.Table.Columns[i]; {
		case slices.Contains([]string{profile.Text, profile.Image, draft.TypeID}, c.Type):
			c.Type, c.Reason = profile.Ignore, c.Type+": not scored"
		case c.Finding == finding.Constant && len(c.Examples) > 0 && c.Name != given.Weight:
			c.Type = constantType(c.Examples[0].Value)
			if c.Type != profile.Ignore {
				c.Reason = "constant: any change is unusual"
			}
		case c.Type != profile.Ignore && c.Name != given.Weight:
			columns++
		}
	}
	return columns
}

// constantType returns the type for a column that has the same value in every row. A constant date, such as the date of
// an export, is ignored because it is bound to change.
func constantType(value string) string {
	var times cell.Times
	if _, err := times.Read(value); err == nil && times.Dates() {
		return profile.Ignore
	}
	if v, err := strconv.ParseFloat(value, 32); err == nil && v-v == 0 {
		return profile.Number
	}
	return profile.Category
}
