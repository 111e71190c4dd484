package tables

import (
	"context"
	"io"
	"iter"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/drift"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file finds the columns that have changed in new records as a whole, such as the year after New Year. A
// value is new if the training set has nothing like it. A column has changed if one new value fills most
// rows, or else if new or missing values fill nearly all.

const (
	// minChangeRows is the number of rows from which what they share is not chance.
	minChangeRows = 20
	nearlyAll     = 0.9
	// maxNewValues bounds the values of a column that are counted.
	maxNewValues = 64
)

// newValues counts the rows of a column that have a new value, and those that have none.
type newValues struct {
	rows, missing int64
	first         string
	counts        map[string]int64
}

// change is the Change of an input. Unless value is "", only the rows with that value share it.
type change struct {
	drift.Change
	input      int
	value      string
	isReported bool
}

// isNew reports whether an input of the row that was just encoded has a new value, which is not missing.
func (c *RowEncoder) isNew(col *csvColumn) bool {
	var v float64
	var err error
	switch field := c.Rows.Field(col.At); col.Type {
	case core.ColCategory:
		return col.isUnknown
	case core.ColNumber:
		v, err = c.Rows.Parse(col.At, field)
	case core.ColDate:
		v, err = c.parseDate(col, field)
	default:
		return false
	}
	margin := float64(rangeMargin * (col.High - col.Low))
	return err == nil && (v < col.Low-margin || v > col.High+margin)
}

// findChanges reads all rows; next makes the next one current and encodes it.
func (c *RowEncoder) findChanges(next func() error) (changes []change) {
	seen, rows := make([]newValues, len(c.Inputs)), int64(0)
	for err := next(); err != io.EOF; err = next() {
		if err != nil {
			continue
		}
		rows++
		for i := range c.Inputs {
			if col := &c.Inputs[i]; isMissing(c.Rows, col.At, col.Type) {
				seen[i].missing++
			} else if c.isNew(col) {
				seen[i].add(c.Rows.Field(col.At))
			}
		}
	}
	for i := 0; i < len(seen) && rows >= minChangeRows; i++ {
		if found := seen[i].change(rows); found.Rows > 0 {
			found.input, found.Column, found.Of = i, c.Inputs[i].Name, rows
			changes = append(changes, found)
		}
	}
	return changes
}

func (n *newValues) add(field string) {
	if n.rows++; n.rows == 1 {
		n.first, n.counts = strings.Clone(field), map[string]int64{}
	}
	if n.counts[field] > 0 || len(n.counts) < maxNewValues {
		n.counts[strings.Clone(field)]++
	}
}

// change returns the change of a column of that many rows. It has no Rows if there is none.
func (n *newValues) change(rows int64) change {
	for value, count := range n.counts {
		if 2*count > rows { // true of at most one
			return change{Change: drift.Change{Rows: count, Example: wording.Clip(value)}, value: value}
		}
	}
	switch {
	case float64(n.missing) >= nearlyAll*float64(rows):
		return change{Change: drift.Change{Rows: n.missing}}
	case float64(n.rows) >= nearlyAll*float64(rows-n.missing) && 2*n.rows > rows:
		return change{Change: drift.Change{Rows: n.rows, Example: wording.Clip(n.first)}}
	}
	return change{}
}

// rowChanges returns the changes of the row that was just encoded. The first row reports all, as
// only the first warnings of a stream are shown.
func (c *RowEncoder) rowChanges() drift.Changes {
	var shared, reported []drift.Change
	for i := range c.changes {
		change := &c.changes[i]
		if !change.isReported {
			reported, change.isReported = append(reported, change.Change), true
		}
		col := &c.Inputs[change.input]
		if missing := isMissing(c.Rows, col.At, col.Type); missing == (change.Example == "") && (change.value == "" || change.value == c.Rows.Field(col.At)) {
			shared = append(shared, change.Change)
		}
	}
	return drift.New(shared, reported)
}

// changesInFile returns the changes of new records that get anomaly scores. Errors are left to the pass that encodes them.
func (s csvSource) changesInFile(ctx context.Context, m *shard.Manifest) []change {
	if !s.Unlabelled || !s.opts.isScored() {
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

// changesInValues is changesInFile for records that are Go values.
func (c *RowEncoder) changesInValues(records iter.Seq[any]) []change {
	if !c.Opts.isScored() {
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
