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

// This file finds the columns that have changed in new records as a whole, such as the year after New Year. A
// value is new if the training set has nothing like it. A column has changed if one new value fills most
// rows, or else if new or missing values fill nearly all. Dates have also changed if most are later than the training
// set, however little: a model that has seen one year takes the time for the month.

const (
	// minChangeRows is the number of rows from which what they share is not chance.
	minChangeRows = 20
	nearlyAll     = 0.9
	// maxNewValues bounds the values of a column that are counted.
	maxNewValues = 64
	yearSeconds  = 366 * 86400
)

// newValues counts the rows of a column that have a new value, and those that have none.
type newValues struct {
	rows, missing   int64
	first           string
	counts          map[string]int64
	later, nextYear int64 // the dates after the training set, and those within a year of its end
}

// change is the Change of an input. Unless value is "", only the rows with that value share it.
// If it is Later, only the dates after the training set and up to until do.
type change struct {
	drift.Change
	input      int
	value      string
	until      float64
	isReported bool
}

// isNew reports whether an input of the row that was just encoded has a new value, which is not missing.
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

// hasDateIn reports whether a date of the row that was just encoded is in a year. The year after a long training set
// is within the margin of its range, but is new all the same.
func (c *RowEncoder) hasDateIn(year float64) bool {
	return slices.ContainsFunc(c.Inputs, func(col csvColumn) bool {
		return col.Type == core.ColDate && float64(time.Unix(int64(col.latest), 0).UTC().Year()) == year
	})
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

// see counts an input of the row that was just encoded.
func (n *newValues) see(c *RowEncoder, col *csvColumn) {
	if isMissing(c.Rows, col.At, col.Type) {
		n.missing++
		return
	}
	if c.isNew(col) {
		n.add(c.Rows.Field(col.At))
	}
	if col.Type == core.ColDate && col.latest > col.High {
		if n.later++; col.latest <= col.High+yearSeconds {
			n.nextYear++
		}
	}
}

func (n *newValues) add(field string) {
	if n.rows++; n.rows == 1 {
		n.first, n.counts = strings.Clone(field), map[string]int64{}
	}
	if n.counts[field] > 0 || len(n.counts) < maxNewValues {
		n.counts[strings.Clone(field)]++
	}
}

// change returns the change of a column of that many rows, whose training values end at high. It has no Rows if there is none.
func (n *newValues) change(rows int64, high float64) change {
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
	case 2*n.nextYear > rows && float64(n.nextYear) >= nearlyAll*float64(n.later): // the few others may have a wrong year
		return change{Change: drift.Change{Rows: n.nextYear, Later: true}, until: high + yearSeconds}
	case 2*n.later > rows:
		return change{Change: drift.Change{Rows: n.later, Later: true}, until: math.Inf(1)}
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
		if c.shares(change) {
			shared = append(shared, change.Change)
		}
	}
	return drift.New(shared, reported)
}

// shares reports whether the row that was just encoded has a change.
func (c *RowEncoder) shares(change *change) bool {
	col := &c.Inputs[change.input]
	missing := isMissing(c.Rows, col.At, col.Type)
	if change.Later {
		return !missing && col.High < col.latest && col.latest <= change.until
	}
	return missing == change.IsMissing() && (change.value == "" || change.value == c.Rows.Field(col.At))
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
