package dataset

import (
	"context"
	"fmt"
	"slices"
)

// Cell is one input of a table's record, as the file has it.
type Cell struct {
	Text string
	// Missing reports that Text stands for a missing value, or that a series lacks the row.
	Missing bool
}

// EachWithCells is Each for callers that show the inputs of a record: one cell per input
// column, row by row for a window, or one per token of a text. Formats without columns have
// no cells. spec must be that of the stream.
func (s *Stream) EachWithCells(ctx context.Context, spec Spec, f func(*Record, []Cell) error) error {
	var table *CSV
	switch o := spec.Options.(type) {
	case *CSV:
		table = o.withDefaults()
	case *Series:
		table = o.table(true)
	default:
		return s.Each(ctx, func(r *Record) error { return f(r, nil) })
	}
	keep := slices.Clone(s.Keep)
	for _, c := range s.m.Fit.Columns {
		keep = append(keep, c.Name)
	}
	return s.each(ctx, keep, func(r *Record) error {
		rows := r.window
		if rows == nil {
			rows = [][]string{r.Kept}
		}
		var cells []Cell
		for _, row := range rows {
			cells = s.appendCells(cells, table, row[min(len(s.Keep), len(row)):])
		}
		r.Kept = r.Kept[:min(len(s.Keep), len(r.Kept))]
		return f(r, cells)
	})
}

// appendCells appends the cells of one row. The row is empty for a gap in a series.
func (s *Stream) appendCells(cells []Cell, table *CSV, row []string) []Cell {
	for i, c := range s.m.Fit.Columns {
		switch {
		case len(row) == 0:
			cells = append(cells, Cell{Missing: true})
		case c.Type == colText:
			table.Text.of(s.m.Fit).splitter().Each(row[i], func(token string) bool {
				cells = append(cells, Cell{Text: token})
				return len(cells) < table.Text.Length
			})
		default:
			missing := slices.Contains(table.MissingWords, row[i]) || c.Type == colNumber && table.usualMissing && missingNumber(row[i])
			cells = append(cells, Cell{Text: row[i], Missing: missing})
		}
	}
	return cells
}

// keepValues sets the kept fields of r from a record that is a Go value.
func (r *Record) keepValues(record any, keep []string) {
	var rows []map[string]any
	switch v := record.(type) {
	case string: // the only column
		r.Kept = slices.Repeat([]string{v}, len(keep))
	case map[string]any:
		rows = append(rows, v)
	case []map[string]any:
		rows = v
	}
	for _, row := range rows {
		r.Kept = make([]string, len(keep))
		for i, name := range keep {
			if v := row[name]; v != nil {
				r.Kept[i] = fmt.Sprint(v)
			}
		}
		r.window = append(r.window, r.Kept)
	}
}
