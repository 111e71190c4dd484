package tables

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// withSplitFields adds the settings for splitting that only tables have to the job fields.
func withSplitFields(fields []nn.Field) []nn.Field {
	for i := range fields {
		if f := &fields[i]; f.Name == "test" || f.Name == "validation" {
			f.Fields = append(f.Fields,
				nn.Field{Name: "column", Type: nn.TypeText,
					Summary: "holds out the rows that this column marks with the name of the split, such as test or val. The column may also be " +
						"a flag such as `is_test`. With `fraction` or `folds`, the set is drawn at random instead, and rows that are marked as test are not used"},
				nn.Field{Name: "copies", Type: nn.TypeText, Values: []string{core.CopiesTogether, core.CopiesAppended, core.CopiesApart},
					Summary: "how to split rows that have equal inputs. `together` keeps them in one split, and `apart` treats them like any " +
						"other rows. `appended` keeps a copy with its original only if it was appended later. The rule applies to both the " +
						"test set and the validation set, unless they are split by `group` or `time`"})
		}
		if f := &fields[i]; f.Name == "test" {
			f.Fields = append(f.Fields,
				nn.Field{Name: "new_values", Type: nn.TypeText,
					Summary: "divides the values of this column into `folds`, instead of the rows. Unlike with `group`, the model still reads " +
						"the column, and the validation rows are drawn at random. lockstep sets it in the training that measures new values"},
				nn.Field{Name: "sample", Type: nn.TypeInteger, Min: core.Bound(1), Max: core.Bound(1e12),
					Summary: "with `new_values`, uses only about this many rows of the table for all splits together"})
		}
	}
	return append(fields, nn.Field{Name: "appended_at", Type: nn.TypeIntegers, Min: core.Bound(0),
		Summary: "the number of rows that the training table had before more were appended, or a list of such numbers. Each part is split " +
			"separately, so that older rows stay in their splits. lockstep sets it when you continue a model. 0 declares that all rows are new"},
		nn.Field{Name: "row_id", Type: nn.TypeText,
			Summary: "the column that identifies each row. `splitter: 3` hashes it as well as the inputs, so that a row stays in its split when its values " +
				"change. lockstep sets it if the model ignores a column of unique IDs. With `\"\"`, only the inputs are hashed"},
		nn.Field{Name: "rounded_copies", Type: nn.TypeText, Values: []string{string(ToFloat32), string(ToDecimals)},
			Summary: "compares numbers with this precision when the table is split, so that rows which differ only by rounding noise " +
				"count as copies. lockstep sets it if the table has such rows, or numbers with more than six decimals"},
		nn.Field{Name: "checksums", Type: nn.TypeBoolean,
			Summary: "stores checksums of the table in the model, from which a job that continues it can tell that the rows or their " +
				"IDs have changed. lockstep sets it together with `splitter: 3`"})
}

// assign decides which rows of the training file go to the training, validation and test sets, and returns s with that
// assignment. It returns s unchanged unless the job holds out an exact number of rows.
func (s csvSource) assign(ctx context.Context) (_ csvSource, err error) {
	s.Split, err = s.Assigned(func(plan *partition.Plan, whole core.Split) error {
		h, all := s.Holdout, csvSource{s.opts, s.env, whole}
		if h.Time != "" {
			plan.Key = partition.ByTime
			return all.addTimes(ctx, plan, h)
		}
		return all.addRows(ctx, plan, h)
	})
	return s, err
}

// splitKey returns the attribute by which rows are drawn, the column that holds it, and the job field that names this
// column. A stratified split by group draws the first row of each group by its target, and the other rows follow.
func splitKey(o *CSV, h *core.Holdout) (key partition.Key, column, field string) {
	stratified := h.Test.Stratify || h.Validation.Stratify
	switch target := ClassTarget(o); {
	case h.Group != "" && !stratified:
		return partition.ByGroup, h.Group, h.Field("group")
	case target != "" && ColumnType(o, target) == core.ColCategory:
		return partition.ByClass, target, "data.target"
	case target != "" && stratified:
		return partition.ByTarget, target, "data.target"
	}
	return partition.ByNothing, "", ""
}

// addRows adds each row to plan, for a random split.
func (s csvSource) addRows(ctx context.Context, plan *partition.Plan, h *core.Holdout) error {
	key, column, field := splitKey(s.opts, h)
	plan.Key = key
	related, err := s.findRelatedRows(ctx, h, key)
	if err != nil {
		return err
	}

	newValues, err := s.findValueFolds(ctx, h.Test)
	if err != nil {
		return err
	}
	if newValues != nil {
		plan.Test = partition.Holdout{} // The test rows are placed below, instead of drawn.
	}

	marks, borders := marker{Holdout: h}, s.opts.AppendedAt
	var at []int
	var hasher *rowHasher
	var sums *summer
	// Under a start model's bound, only the hashes that the bound refers to can be used.
	hashesBoth := s.opts.RowID != "" && h.Group == "" && !h.IsRestricted()
	err = s.eachCounted(ctx, func(rows *tablefile.Rows) (err error) {
		if hasher == nil && plan.Content != nil {
			if hasher, err = s.newRowHasher(ctx, h, plan, rows); err != nil {
				return err
			}
			if s.opts.Checksums && len(imageColumns(s.opts)) == 0 {
				sums = newSummer(s.opts, rows, hasher, s.opts.RowID != "" && h.Group == "")
			}
		}
		if sums != nil {
			sums.see(rows)
		}
		if at == nil && column != "" {
			if at, err = rows.FindFor(field, []string{column}); err != nil {
				return err
			}
		}
		for ; len(borders) > 0 && rows.Number >= int64(borders[0]); borders = borders[1:] {
			plan.Draw()
			related.partStart = rows.Number
		}

		if placed, err := marks.place(plan, rows); placed || err != nil {
			return err
		}
		if newValues != nil && newValues.place(plan, rows) || related.follow(plan, rows) {
			return nil
		}

		plan.Expect(rows.Expected())
		if hasher != nil {
			plan.Content.SetHash(rows.Number, hasher.hash(rows))
		}
		if hasher != nil && hashesBoth {
			plan.Content.SetSecondHash(rows.Number, hasher.ofInputs(rows))
		}
		switch key {
		case partition.ByNothing:
			plan.Add(rows.Number, "")
		case partition.ByTarget:
			// Ignore the error, because the encoding pass reports invalid values.
			value, _ := rows.Parse(at[0], rows.Field(at[0]))
			plan.AddValue(rows.Number, value)
		default:
			plan.Add(rows.Number, cell.Canonical(rows.Field(at[0])))
		}
		return nil
	})
	h.Checksums = sums.checksums()
	return err
}

// addTimes adds each row that has a timestamp to plan, for a split by time. It makes two passes, because the first one
// must determine the order of day and month.
func (s csvSource) addTimes(ctx context.Context, plan *partition.Plan, h *core.Holdout) error {
	times := cell.Dates(s.opts.rules())
	pass := func(into *partition.Plan, f func(row int64, t cell.Time)) error {
		marks := marker{Holdout: h}
		return s.eachKey(ctx, h.Field("time"), h.Time, func(rows *tablefile.Rows, at int) error {
			if placed, err := marks.place(into, rows); placed || err != nil {
				return err
			}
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
	if err := pass(&partition.Plan{}, func(int64, cell.Time) {}); err != nil {
		return err
	}
	if times.Settle(s.opts.Dates, "") != nil {
		return &core.Error{Path: "data.dates", File: s.Files.Path, Msg: fmt.Sprintf(
			"dates of column %q may begin with the day or the month; use %s or %s",
			h.Time, remedy.Set("data.dates", cell.DayFirst), remedy.Set("data.dates", cell.MonthFirst))}
	}
	return pass(plan, func(row int64, t cell.Time) { plan.AddValue(row, times.Value(t)) })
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
// that are dropped for a missing value, and the repeated copies of a row whose lists were expanded. f may
// return io.EOF to stop early.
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
		if err = f(rows); err != nil {
			break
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
