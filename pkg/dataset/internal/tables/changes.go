package tables

import (
	"context"
	"io"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/domain/drift"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file detects drift that affects a whole batch of new records, such as a year column after New Year.
//
// A value is "new" if the training set has nothing like it. A column has "changed" if a single new value fills most
// rows, or if new or missing values fill nearly all rows. A date column has also changed if most of its dates are later
// than the training set, however slightly. The reason is that a model that was trained on a single year cannot tell a
// trend over time from an effect of the month.

const (
	// minChangeRows is the number of rows needed to detect a change. Fewer rows may share a value by chance.
	minChangeRows = 20
	// nearlyAll is the fraction of rows that counts as "nearly all". "Most" rows means more than half of them.
	nearlyAll = 0.9
	// maxNewValues limits how many distinct new values are counted per column.
	maxNewValues = 64
	yearSeconds  = 366 * 86400
)

// newValues counts, for one input column, the rows whose value is missing or unlike anything in the training set.
type newValues struct {
	rows, missing int64
	first         string
	counts        map[string]int64
	// The field later counts the dates after the last date in the training set. nextYear counts only those that are at
	// most a year after that date.
	later, nextYear int64
}

// change describes how one input column of the records to predict has drifted from the training set. If the field
// "value" is not empty, the drift affects only the rows that contain that value. If Later is set, it affects only the
// dates between the end of the training set and the time in the field "until".
type change struct {
	drift.Change
	input      int
	value      string
	until      float64
	isReported bool
}

// isNew reports whether col's value in the row that was just encoded is unlike the training set: an unknown category,
// or a value outside the training range. The value must not be missing.
func (c *RowEncoder) isNew(col *csvColumn) bool {
	switch col.Type {
	case core.ColCategory:
		return col.isUnknown
	case core.ColNumber:
		v, err := c.Rows.Parse(col.At, c.Rows.Field(col.At))
		return err == nil && (col.isOutside(v) || v == col.High+1 && c.hasDateIn(v))
	case core.ColDate, core.ColVector:
		return col.isOutside(col.latest)
	}
	return false
}

// hasDateIn reports whether any date in the row that was just encoded falls in the given year. It is used to recognize
// a numeric column that holds years. The year after the training set should count as a new value there, even though it
// lies within the tolerated margin around a training range of many years.
func (c *RowEncoder) hasDateIn(year float64) bool {
	return slices.ContainsFunc(c.Inputs, func(col csvColumn) bool {
		return col.Type == core.ColDate && float64(time.Unix(int64(col.latest), 0).UTC().Year()) == year
	})
}

// findChanges reads all rows and returns the input columns that have drifted from the training set. Each call of next
// must read and encode one row, or return io.EOF.
func (c *RowEncoder) findChanges(next func() error) (changes []change) {
	seen, rows := make([]newValues, len(c.Inputs)), int64(0)
	for err := next(); err != io.EOF; err = next() {
		if err != nil {
			continue
		}
		rows++
		for i := range c.Inputs {
			seen[i].see(c, &c.Inputs[i])
		}
	}
	for i := 0; i < len(seen) && rows >= minChangeRows; i++ {
		if found := seen[i].change(rows, c.Inputs[i].High); found.Rows > 0 {
			found.input, found.Column, found.Of = i, c.Inputs[i].Name, rows
			changes = append(changes, found)
		}
	}
	return changes
}

// see updates the counts with col's value in the row that was just encoded.
func (n *newValues) see(c *RowEncoder, col *csvColumn) {
	if isMissing(c.Rows, col.At, col.Type) {
		n.missing++
		return
	}
	if c.isNew(col) {
		n.add(c.Rows.Field(col.At))
	}
	if col.Type == core.ColDate && col.latest > col.High {
		n.later++
		if col.latest <= col.High+yearSeconds {
			n.nextYear++
		}
	}
}

func (n *newValues) add(field string) {
	n.rows++
	if n.rows == 1 {
		n.first, n.counts = strings.Clone(field), map[string]int64{}
	}
	if n.counts[field] > 0 || len(n.counts) < maxNewValues {
		n.counts[strings.Clone(field)]++
	}
}

// change decides from the counts of new and missing values whether the column has drifted from the training set. The
// arguments are the total number of rows and the largest value in the training set. The result's Rows is 0 if the
// column has not drifted.
func (n *newValues) change(rows int64, high float64) change {
	for value, count := range n.counts {
		if 2*count > rows { // At most one value can fill more than half of the rows, so the map order does not matter.
			return change{Change: drift.Change{Rows: count, Example: wording.Clip(value)}, value: value}
		}
	}
	switch {
	case float64(n.missing) >= nearlyAll*float64(rows):
		return change{Change: drift.Change{Rows: n.missing}}
	case float64(n.rows) >= nearlyAll*float64(rows-n.missing) && 2*n.rows > rows:
		return change{Change: drift.Change{Rows: n.rows, Example: wording.Clip(n.first)}}
	// Flag only the dates within a year of the training set. The few that are even later may have a mistyped year.
	case 2*n.nextYear > rows && float64(n.nextYear) >= nearlyAll*float64(n.later):
		return change{Change: drift.Change{Rows: n.nextYear, Later: true}, until: high + yearSeconds}
	case 2*n.later > rows:
		return change{Change: drift.Change{Rows: n.later, Later: true}, until: math.Inf(1)}
	}
	return change{}
}

// rowChanges returns the drifted columns that affect the row that was just encoded. The first row also carries the
// drift of every column in the batch, because only the first warnings of a stream are shown to the user.
func (c *RowEncoder) rowChanges() drift.Changes {
	var shared, reported []drift.Change
	for i := range c.changes {
		change := &c.changes[i]
		if !change.isReported {
			reported, change.isReported = append(reported, change.Change), true
		}
		if c.shares(change) {
			shared = append(shared, change.Change)
		}
	}
	return drift.New(shared, reported)
}

// shares reports whether the given drift of a column affects the row that was just encoded.
func (c *RowEncoder) shares(change *change) bool {
	col := &c.Inputs[change.input]
	missing := isMissing(c.Rows, col.At, col.Type)
	if change.Later {
		return !missing && col.High < col.latest && col.latest <= change.until
	}
	return missing == change.IsMissing() && (change.value == "" || change.value == c.Rows.Field(col.At))
}

// changesInFile makes an extra pass over a file of new records to find the columns that have drifted from the training
// set. It does so only for a model that computes anomaly scores. It ignores errors, which the encoding pass will
// report.
func (s csvSource) changesInFile(ctx context.Context, m *shard.Manifest) []change {
	if !s.Unlabelled || !s.opts.scoresAnomalies() {
		return nil
	}
	rows, err := s.rows(ctx, "comparing", TrainedColumns(s.opts, m))
	if err != nil {
		return nil
	}
	defer rows.Close()
	c, err := NewRowEncoder(s.opts, rows, m)
	if err != nil {
		return nil
	}
	return c.findChanges(func() error {
		if err := rows.Next(); ctx.Err() != nil || err != nil && tablefile.RowError(err) == nil {
			return io.EOF
		} else if err != nil {
			return err
		}
		_, err := c.EncodeRow()
		return err
	})
}

// changesInValues finds the columns that have drifted from the training set, like changesInFile, but for records that
// are passed as Go values.
func (c *RowEncoder) changesInValues(records iter.Seq[any]) []change {
	if !c.Opts.scoresAnomalies() {
		return nil
	}
	next, stop := iter.Pull(records)
	defer stop()
	return c.findChanges(func() error {
		if record, ok := next(); ok {
			return c.value(record)
		}
		return io.EOF
	})
}
