package tables

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// assign decides which rows of the training file go to the training, validation and test sets, and returns s with that
// assignment. It returns s unchanged unless the job holds out an exact number of rows.
func (s csvSource) assign(ctx context.Context) (_ csvSource, err error) {
	s.Split, err = s.Assigned(func(plan *partition.Plan, whole core.Split) error {
		h, all := s.Holdout, csvSource{s.opts, s.env, whole}
		switch target := ClassTarget(s.opts); {
		case h.Time != "":
			plan.Key = partition.ByTime
			return all.addTimes(ctx, plan, h)
		case h.Group != "":
			plan.Key = partition.ByGroup
			return all.eachKey(ctx, h.Field("group"), h.Group, addName(plan))
		case target != "" && ColumnType(s.opts, target) == core.ColCategory:
			plan.Key = partition.ByClass
			return all.eachKey(ctx, "data.target", target, addName(plan))
		case target != "" && (plan.Test.Stratify || plan.Validation.Stratify):
			plan.Key = partition.ByTarget
			return all.eachKey(ctx, "data.target", target, func(rows *tablefile.Rows, at int) error {
				// Ignore the error, because the encoding pass reports invalid values.
				value, _ := rows.Parse(at, rows.Field(at))
				plan.AddValue(rows.Number, value)
				return nil
			})
		}
		return all.eachCounted(ctx, func(rows *tablefile.Rows) error {
			plan.Expect(rows.Expected())
			plan.Add(rows.Number, "")
			return nil
		})
	})
	return s, err
}

// addName returns a callback that adds the current row to the plan that assigns rows to splits. The row's value in the
// given column is used as its class or group.
func addName(plan *partition.Plan) func(rows *tablefile.Rows, at int) error {
	return func(rows *tablefile.Rows, at int) error {
		plan.Expect(rows.Expected())
		plan.Add(rows.Number, cell.Canonical(rows.Field(at)))
		return nil
	}
}

// addTimes adds each row that has a timestamp to plan, for a split by time. It makes two passes, because the first one
// must determine the order of day and month.
func (s csvSource) addTimes(ctx context.Context, plan *partition.Plan, h *core.Holdout) error {
	times := cell.Dates(s.opts.rules())
	pass := func(f func(row int64, t cell.Time)) error {
		return s.eachKey(ctx, h.Field("time"), h.Time, func(rows *tablefile.Rows, at int) error {
			if isMissing(rows, at, core.ColDate) {
				return nil
			}
			t, err := rows.Time(&times, at)
			if err != nil {
				return err
			}
			f(rows.Number, t)
			return nil
		})
	}
	if err := pass(func(int64, cell.Time) {}); err != nil {
		return err
	}
	if times.Settle(s.opts.Dates, "") != nil {
		return &core.Error{Path: "data.dates", File: s.Files.Path, Msg: fmt.Sprintf(
			"dates of column %q may begin with the day or the month; use %s or %s",
			h.Time, remedy.Set("data.dates", cell.DayFirst), remedy.Set("data.dates", cell.MonthFirst))}
	}
	return pass(func(row int64, t cell.Time) { plan.AddValue(row, times.Value(t)) })
}

// eachKey calls f for each row that takes part in the split, and passes it the index of the given column. Error
// messages mention the given job field, which is the one that refers to the column.
func (s csvSource) eachKey(ctx context.Context, field, column string, f func(rows *tablefile.Rows, at int) error) error {
	var at []int
	return s.eachCounted(ctx, func(rows *tablefile.Rows) (err error) {
		if at == nil {
			if at, err = rows.FindFor(field, []string{column}); err != nil {
				return err
			}
		}
		return f(rows, at[0])
	})
}

// eachCounted calls f for each row that counts toward the sizes of the splits. It skips rows that have no target, rows
// that are dropped for a missing value, and the repeated copies of a row whose lists were expanded.
func (s csvSource) eachCounted(ctx context.Context, f func(*tablefile.Rows) error) error {
	o := s.opts
	rows, err := s.namedRows(ctx, "splitting")
	if err != nil {
		return err
	}
	defer rows.Close()
	learners := newLearners(o, rows)
	required := slices.DeleteFunc(slices.Clone(learners), func(l *learner) bool { return !o.skipsRow(l.name) })
	targets := slices.DeleteFunc(learners, func(l *learner) bool { return !IsTarget(o, l.name) })
	missing := func(l *learner) bool { return isMissing(rows, l.at, l.kind) }
	present := func(l *learner) bool { return !missing(l) }
	for err = rows.Next(); err == nil; err = rows.Next() {
		if rows.Repeated || slices.ContainsFunc(required, missing) || len(targets) > 0 && !slices.ContainsFunc(targets, present) {
			continue
		}
		if err := f(rows); err != nil {
			return err
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// seeSplitTime records the current row's value in the column by which the data were split in time, for warnSplitTime.
// It skips a column of type date, which gets its own warning.
func (c *RowEncoder) seeSplitTime() {
	if h := c.holdout; h != nil && h.Time != "" && c.training && ColumnType(c.Opts, h.Time) != core.ColDate {
		if at, ok := c.index[h.Time]; ok && !isMissing(c.Rows, at, core.ColDate) {
			c.splitTimes.See(c.Rows.Field(at))
		}
	}
}

// warnSplitTime warns if the data were split by a time column whose values appear to lack a year.
func (w *warner) warnSplitTime() {
	if w.splitTimes.CheckYears().Rejected {
		w.warn(strings.TrimPrefix(w.holdout.Field("time"), "data."), "%s", cell.MayBeDays)
	}
}
