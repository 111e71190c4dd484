package arrays

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Arrays) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) (err error) {
	if len(s.Keep) > 0 {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: "the data consists of arrays, so there are no columns to copy to the output; match the predictions to the records by their order"}
	}
	a, err := open(ctx, e, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	all, err := o.match(a, m, !s.Unlabelled)
	if err != nil {
		return err
	}
	if s, err = s.Assigned(func(plan *partition.Plan, whole core.Split) error { return addRecords(ctx, e, plan, whole, all, m) }); err != nil {
		return err
	}
	encoders, planes := o.newEncoders(m)
	for i, x := range all {
		encoders[i].integers = !x.isFloat()
	}
	var seen *summary
	if s.Seen != nil {
		seen = newSummary(s.Seen, encoders, o.Target)
		defer seen.finish()
	}
	r := core.NewRecord(planes...)
	return scan(ctx, e, s, all, func(number int64, values [][]float64) error {
		r.Number, r.Err = number, nil
		for i := 0; i < len(all) && r.Err == nil; i++ {
			if err := encoders[i].encode(values[i]); err != nil {
				r.Err = (*core.Error)(all[i].file.RecordErrorf(number, "%v %v", all[i], err))
			}
		}
		if seen != nil && r.Err == nil {
			seen.add(values)
		}
		return f(&r)
	})
}

// scan calls f for each record of a split. values[i] holds the record's values in the array all[i].
func scan(ctx context.Context, e *core.Env, s core.Split, all []*array, f func(record int64, values [][]float64) error) (err error) {
	first, end := s.Whole().Part.Range(all[0].records)
	readers, values := make([]*reader, len(all)), make([][]float64, len(all))
	for i, x := range all {
		if readers[i], err = x.newReader(e, first); err != nil {
			return err
		}
		defer readers[i].close() // Ignore the error: the array was only read.
	}
	for record := first; record < end && err == nil; record++ {
		if !s.Part.Keep(record) {
			continue
		}
		for i := 0; i < len(all) && err == nil; i++ {
			values[i], err = readers[i].read(record)
		}
		if err = cmp.Or(ctx.Err(), err); err == nil {
			err = f(record, values)
		}
	}
	for i := 0; i < len(all) && err == nil; i++ {
		err = readers[i].verify()
	}
	return err
}

// addRecords adds the records of the training arrays to the plan that assigns them to splits. If each record has
// exactly one class, the classes are added too, so that the split can be stratified.
func addRecords(ctx context.Context, e *core.Env, plan *partition.Plan, s core.Split, all []*array, m *shard.Manifest) error {
	first, end := s.Part.Range(all[0].records)
	plan.Expect(end - first)
	// For a stratified split, a target of shape (N, 1) also counts as one class per record.
	column := all[len(all)-1].count == 1 && (plan.Test.Stratify || plan.Validation.Stratify)
	if t := m.Input.Target; t.Kind == shard.Class && (len(t.Shape) == 0 || column) {
		plan.Key = partition.ByClass
		return scan(ctx, e, s, all[len(all)-1:], func(record int64, values [][]float64) error {
			plan.Add(record, strconv.FormatFloat(values[0][0], 'g', -1, 64))
			return nil
		})
	}
	for field, h := range []partition.Holdout{plan.Test, plan.Validation} {
		if h.Stratify {
			return &core.Error{Path: fmt.Sprintf("data.%s.stratify", []string{"test", "validation"}[field]), Msg: "stratify requires a target with exactly one class per record; remove stratify"}
		}
	}
	for record := first; record < end; record++ {
		plan.Add(record, "")
	}
	return nil
}
