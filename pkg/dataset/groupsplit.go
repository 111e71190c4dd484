package dataset

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// groups are the values of the group column that belong to a split.
type groups struct {
	at     int // the column
	values map[string]bool
}

// has reports whether the current row is in one of the groups.
func (g *groups) has(r *csvRows) bool { return g.values[encoder.Canonical(r.field(g.at))] }

// splitGroups reads the group column and returns the groups of a split. They depend on the set of
// values and on the seeds, not on the order of the rows.
func (o *CSV) splitGroups(ctx context.Context, e *env, s split, wanted []shard.Column) (*groups, error) {
	p := s.part
	field := "data.test.group"
	if p.fraction == 0 {
		field = "data.validation.group"
	}
	s.part = part{skip: p.skip, take: p.take}
	rows, err := o.rows(ctx, e, s, wanted)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	at := column(rows.names, p.group)
	if at < 0 {
		_, err := rows.findFor(field, []string{p.group})
		return nil, err
	}
	all := map[string]bool{}
	for err := rows.next(); err != io.EOF; err = rows.next() {
		if err != nil {
			return nil, err
		}
		if value := encoder.Canonical(rows.field(at)); !all[value] {
			all[strings.Clone(value)] = true
		}
	}
	test, rest := drawGroups(sortedKeys(all), p.fraction, philox.New(p.seed, splitPurpose, 2, 0, 0).Uint32)
	held, train := drawGroups(rest, p.held.fraction, philox.New(p.held.seed, heldPurpose, 2, 0, 0).Uint32)
	if len(train) == 0 {
		return nil, &Error{Path: field, File: s.files.Path, Msg: fmt.Sprintf(
			"column %q has %s, which leaves none for training; name a column with more values, or lower the fraction", p.group, plural(len(all), "value"))}
	}
	chosen := train
	if p.aside {
		chosen = test
	} else if p.held.only {
		chosen = held
	}
	g := &groups{at: at, values: make(map[string]bool, len(chosen))}
	for _, value := range chosen {
		g.values[value] = true
	}
	return g, nil
}

// drawGroups sets aside a fraction of the values at random, at least one unless it is 0.
func drawGroups(values []string, fraction float64, draw func(uint64) uint32) (aside, rest []string) {
	if fraction == 0 || len(values) == 0 {
		return nil, values
	}
	order := make([]uint64, len(values)) // the draw, then the index
	for i := range order {
		order[i] = uint64(draw(uint64(i)))<<32 | uint64(i)
	}
	slices.Sort(order)
	shuffled := make([]string, len(values))
	for i, key := range order {
		shuffled[i] = values[uint32(key)]
	}
	n := max(int(float64(float64(len(values))*fraction)+0.5), 1)
	return shuffled[:n], shuffled[n:]
}
