package dataset

import (
	"cmp"
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// sample returns which pictures belong to a split: those that skip and take leave, without
// those that fractions set aside, or these alone.
func (o *Images) sample(ctx context.Context, e *env, s split) (func(imageFile) bool, error) {
	p := s.part
	if o.Decoder == firstDecoder || p.skip+p.take == 0 && p.fraction+p.held.fraction == 0 {
		return func(f imageFile) bool { return p.keep(f.number) }, nil
	}
	s.seen = nil
	var classes []string // of all pictures
	err := o.allFiles(ctx, e, s, func(f imageFile) error {
		classes = append(classes, f.class)
		return nil
	})
	if err != nil {
		return nil, err
	}
	chosen := spread(classes, p.skip, p.take)
	p.skip, p.take = 0, 0
	draws := classDraws{part: p, stratify: p.stratify}
	for i, class := range classes {
		if chosen[i] {
			draws.add(int64(i), class)
		}
	}
	p.borders, p.held.borders = draws.borders()
	return func(f imageFile) bool {
		return f.number < int64(len(chosen)) && chosen[f.number] && p.keepOf(f.number, f.class)
	}, nil
}

// spread returns which records skip and take leave, given the class of each. They count in an
// order that has the same share of each class wherever it is cut, at random within a class: few
// records are still of all classes, and skip: 100 continues where take: 100 ended.
func spread(classes []string, skip, take int64) []bool {
	members := map[string][]int{}
	for i, class := range classes {
		members[class] = append(members[class], i)
	}
	type place struct {
		at     float64 // from 0 to 1
		record int
	}
	places := make([]place, 0, len(classes))
	draws := philox.New(0, splitPurpose, 1, 0, 0) // others than those of a fraction
	for _, records := range members {
		slices.SortFunc(records, func(a, b int) int {
			return cmp.Or(cmp.Compare(draws.Uint32(uint64(a)), draws.Uint32(uint64(b))), cmp.Compare(a, b))
		})
		for rank, record := range records {
			places = append(places, place{float64(rank) / float64(len(records)), record})
		}
	}
	slices.SortFunc(places, func(a, b place) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.record, b.record)) })
	chosen := make([]bool, len(classes))
	run := part{skip: skip, take: take}
	for i, p := range places {
		chosen[p.record] = run.has(int64(i))
	}
	return chosen
}
