package modelcmd

import (
	"cmp"
	"context"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// columns prints the permutation importance of each column, which is how much worse the model does when the column's
// values are shuffled.
func (e *explaining) columns(ctx context.Context, out io.Writer, m *opened) error {
	stream, err := m.stream()
	if err != nil {
		return err
	}
	as, columns, err := m.Importances(ctx, stream)
	if err != nil {
		return badData(err)
	}
	slices.SortStableFunc(columns, func(a, b model.Importance) int { return cmp.Compare(b.Loss, a.Loss) })
	if e.asJSON {
		type importance struct {
			Column  string          `json:"column,omitempty"`
			Loss    jobjson.Number  `json:"loss"`
			Metrics jobjson.Metrics `json:"metrics"`
		}
		of := func(i model.Importance) importance {
			return importance{i.Column, jobjson.Number(i.Loss), jobjson.MetricsOf(i.Metrics)}
		}
		shuffled := []importance{}
		for _, c := range columns {
			shuffled = append(shuffled, of(c))
		}
		return display.JSONLine(out, map[string]any{"model": of(as), "shuffled": shuffled})
	}
	names := slices.Sorted(maps.Keys(as.Metrics))
	row := func(name, bar string, i model.Importance) []string {
		r := []string{name, display.Number(i.Loss)}
		for _, n := range names {
			r = append(r, display.Number(i.Metrics[n]))
		}
		return append(r, bar)
	}
	rows := [][]string{append(append([]string{"SHUFFLED", "LOSS"}, upper(names)...), ""), row("(nothing)", "", as)}
	for i, c := range columns {
		if e.top > 0 && i == e.top {
			break
		}
		length := 0
		if most := columns[0].Loss - as.Loss; most > 0 {
			length = max(int(math.Round(30*(c.Loss-as.Loss)/most)), 0)
		}
		rows = append(rows, row(c.Column, strings.Repeat("█", length), c))
	}
	return display.Table(out, rows)
}

func upper(names []string) []string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = strings.ToUpper(n)
	}
	return out
}
