package dataset

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tabular"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// checkSplit checks the columns that splits go by. A group or time is ignored unless it has a type
// or belongs to a named input.
func (o *CSV) checkSplit(a nn.Args, bad reporter) {
	for _, set := range []string{"test", "validation"} {
		if kind := o.kind(o.classTarget()); a.Mapping(set).Bool("stratify") && (o.Target == "" || kind != colCategory && kind != colNumber) {
			bad(set+".stratify", "needs a target of classes or numbers")
		}
	}
	for _, key := range []string{"group", "time"} {
		switch name := cmp.Or(a.Mapping("test").Text(key), a.Mapping("validation").Text(key)); {
		case name == "":
		case o.isTarget(name):
			bad("target", "column %q is also the %s of the split, so that no test value would be trained; name another column as %[2]s", name, key)
		case o.Columns[name] == "" && o.inputOfColumn(name) == "" && name != o.Weight:
			columns := map[string]string{name: colIgnore}
			maps.Copy(columns, o.Columns)
			o.Columns = columns
		}
	}
}

// assign returns the split with the roles of its rows, if it is one of exact size.
func (o *CSV) assign(ctx context.Context, e *env, s split) (split, error) {
	return s.assigned(func(plan *partition.Plan, all split) error {
		h := s.holdout
		switch target := o.classTarget(); {
		case h.time != "":
			plan.Key = partition.ByTime
			return o.addTimes(ctx, e, all, plan, h)
		case h.group != "":
			plan.Key = partition.ByGroup
			return o.eachKey(ctx, e, all, h.field("group"), h.group, addName(plan))
		case target != "" && o.kind(target) == colCategory:
			plan.Key = partition.ByClass
			return o.eachKey(ctx, e, all, "data.target", target, addName(plan))
		case target != "" && (plan.Test.Stratify || plan.Validation.Stratify):
			plan.Key = partition.ByTarget
			return o.eachKey(ctx, e, all, "data.target", target, func(rows *tabular.Rows, at int) error {
				value, _ := rows.Parse(at, rows.Field(at)) // encoding reports a bad value
				plan.AddValue(rows.Number, value)
				return nil
			})
		}
		return o.eachCounted(ctx, e, all, func(rows *tabular.Rows) error {
			plan.Expect(rows.Expected())
			plan.Add(rows.Number, "")
			return nil
		})
	})
}

// addName returns a function that adds a row with the name in one of its fields.
func addName(plan *partition.Plan) func(rows *tabular.Rows, at int) error {
	return func(rows *tabular.Rows, at int) error {
		plan.Expect(rows.Expected())
		plan.Add(rows.Number, encoder.Canonical(rows.Field(at)))
		return nil
	}
}

// addTimes adds the rows that have a time. The first pass finds the order of day and month.
func (o *CSV) addTimes(ctx context.Context, e *env, s split, plan *partition.Plan, h *holdout) error {
	var times textfile.Times
	pass := func(f func(row int64, t textfile.Time)) error {
		return o.eachKey(ctx, e, s, h.field("time"), h.time, func(rows *tabular.Rows, at int) error {
			field := rows.Field(at)
			if isMissing(rows, at, colDate) {
				return nil
			}
			t, err := times.Read(field)
			if err != nil {
				return rows.Source.LineErrorf(rows.Line, "time %q: %q %v; correct it", h.time, wording.Clip(field), err)
			}
			f(rows.Number, t)
			return nil
		})
	}
	if err := pass(func(int64, textfile.Time) {}); err != nil {
		return err
	}
	if times.Settle(o.Dates, "") != nil {
		return &Error{Path: "data.dates", File: s.files.Path, Msg: fmt.Sprintf(
			"dates of column %q may begin with the day or the month; set dates: %s or dates: %s", h.time, textfile.DayFirst, textfile.MonthFirst)}
	}
	return pass(func(row int64, t textfile.Time) { plan.AddValue(row, times.Value(t)) })
}

// eachKey is eachCounted with the position of the column that a field of the job names.
func (o *CSV) eachKey(ctx context.Context, e *env, s split, field, column string, f func(rows *tabular.Rows, at int) error) error {
	var at []int
	return o.eachCounted(ctx, e, s, func(rows *tabular.Rows) (err error) {
		if at == nil {
			if at, err = rows.FindFor(field, []string{column}); err != nil {
				return err
			}
		}
		return f(rows, at[0])
	})
}

// eachCounted calls f for the rows that count for a split: those that have a target and are not dropped.
func (o *CSV) eachCounted(ctx context.Context, e *env, s split, f func(*tabular.Rows) error) error {
	rows, err := o.rows(ctx, e, s.at("splitting"), o.named())
	if err != nil {
		return err
	}
	defer rows.Close()
	if err := o.checkNames(rows, s); err != nil {
		return err
	}
	learners := o.learners(rows)
	required := slices.DeleteFunc(slices.Clone(learners), func(l *learner) bool { return !o.skipsRow(l.name) })
	targets := slices.DeleteFunc(learners, func(l *learner) bool { return !o.isTarget(l.name) })
	missing := func(l *learner) bool { return isMissing(rows, l.at, l.kind) }
	present := func(l *learner) bool { return !missing(l) }
	for err = rows.Next(); err == nil; err = rows.Next() {
		if slices.ContainsFunc(required, missing) || len(targets) > 0 && !slices.ContainsFunc(targets, present) {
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
