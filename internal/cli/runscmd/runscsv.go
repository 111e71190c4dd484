package runscmd

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// writeRunsCSV writes one row per run, with a column for every result and setting that any of the runs has. Missing
// values and NaN results are written as empty cells. The columns set.PATH hold the overrides as they were typed, and the
// columns setting.NAME hold the settings of the resolved job.
func writeRunsCSV(out io.Writer, all []runs.Summary) error {
	head := []string{"run", "name", "state", "epoch", "epochs", "submitted_at", "seconds", "search", "trial", "best"}
	cells, settings := make([]map[string]string, len(all)), map[string]bool{}
	for i, r := range all {
		cells[i] = runCells(r)
		for field := range r.Overrides {
			settings["set."+field] = true
		}
		for name := range r.Settings {
			settings["setting."+name] = true
		}
	}
	for _, split := range runs.Splits() {
		union := jobjson.Metrics{}
		for _, r := range all {
			maps.Copy(union, r.Results[split])
		}
		for _, name := range lossFirst(union) {
			head = append(head, split+"."+name)
		}
	}
	head = append(head, slices.Sorted(maps.Keys(settings))...)
	rows := [][]string{head}
	for _, run := range cells {
		row := make([]string, len(head))
		for i, column := range head {
			row[i] = run[column]
			// Escape text that a spreadsheet would evaluate as a formula.
			if outfile.IsFormula(row[i]) {
				row[i] = "'" + row[i]
			}
		}
		rows = append(rows, row)
	}

	w := display.NewCSV(out)
	for _, row := range rows {
		if err := w.Write(row); err != nil {
			return err
		}
	}
	return w.Flush()
}

// runCells returns the CSV cells of a run, keyed by column name.
func runCells(r runs.Summary) map[string]string {
	cells := map[string]string{"run": r.ID, "name": r.Name, "state": r.State, "epoch": fmt.Sprint(r.Epoch), "epochs": fmt.Sprint(r.Epochs)}
	if r.SubmittedAt != nil {
		cells["submitted_at"] = r.SubmittedAt.UTC().Format(time.RFC3339)
	}
	if r.StartedAt != nil && r.EndedAt != nil {
		cells["seconds"] = fmt.Sprintf("%.3f", r.EndedAt.Sub(*r.StartedAt).Seconds())
	}
	if t := r.Trial; t != nil {
		cells["search"], cells["trial"], cells["best"] = t.Search, fmt.Sprint(t.Number), fmt.Sprint(t.Best)
	}
	for split, metrics := range r.Results {
		for name, v := range metrics {
			if !math.IsNaN(float64(v)) {
				cells[split+"."+name] = number.Exact(float64(v), 64)
			}
		}
	}
	for field, value := range r.Overrides {
		cells["set."+field] = value
	}
	for name, value := range r.Settings {
		cells["setting."+name] = value
	}
	return cells
}
