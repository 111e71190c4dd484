package prepare

import "context"

// completeSeries fills in a job of format series.
func (a *auto) completeSeries(ctx context.Context) error {
	if _, err := a.profile(ctx); err != nil {
		return err
	}
	columns := object{}
	for _, c := range a.table.Columns {
		if c.Name != "" && c.Task == "" {
			columns[c.Name] = "ignore"
		}
	}
	a.setAll("data", object{"columns": columns, "window": 24, "missing": "last", "test": object{"fraction": testFraction}})
	a.replace("model", list{"flatten", "dense"})
	a.set("loss", "mse")
	a.set("metrics", list{"rmse", "mae"})
	a.setTraining(autoTraining{optimizer: object{"lr": 0.003}, batch: 32, steps: 3000, minEpochs: 2, maxEpochs: 100}, int(a.table.Rows))
	return nil
}
