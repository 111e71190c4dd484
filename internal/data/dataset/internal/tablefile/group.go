package tablefile

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// groups holds the values of the grouping column whose rows belong to one split.
type groups struct {
	at     int // index of the grouping column
	values map[string]bool
}

// has reports whether the current row is in one of the groups.
func (g *groups) has(r *Rows) bool { return g.values[cell.Canonical(r.Field(g.at))] }

// splitGroups reads the grouping column and chooses the groups that belong to the split. The choice depends only on the
// set of values and on the seeds, not on the order of the rows.
func splitGroups(ctx context.Context, e datafile.Dir, s File, o *Options, wanted []shard.Column) (*groups, error) {
	p := s.Part
	field := "data.test.group"
	if p.Fraction == 0 {
		field = "data.validation.group"
	}
	s.Part = partition.Part{Skip: p.Skip, Take: p.Take}
	rows, err := Open(ctx, e, s, o, wanted)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	at := findColumn(rows.Names, p.Group)
	if at < 0 {
		_, err := rows.FindFor(field, []string{p.Group})
		return nil, err
	}
	all := map[string]bool{}
	for err := rows.Next(); err != io.EOF; err = rows.Next() {
		if err != nil {
			return nil, err
		}
		if value := cell.Canonical(rows.Field(at)); !all[value] {
			all[strings.Clone(value)] = true
		}
	}
	chosen, ok := p.ChooseGroups(slices.Sorted(maps.Keys(all)))
	if !ok {
		return nil, &datafile.Error{Path: field, File: s.Name, Msg: fmt.Sprintf(
			"cannot split the rows by column %q: it has only %s, so no rows would be left for training. Group by a column with more "+
				"distinct values, or lower the fraction", p.Group, wording.Plural(len(all), "value"))}
	}
	g := &groups{at: at, values: make(map[string]bool, len(chosen))}
	for _, value := range chosen {
		g.values[value] = true
	}
	return g, nil
}
