// Package drift describes table columns whose values have shifted in new data as a whole, such as a year column after
// New Year. Package dataset detects these columns, and anomaly scoring leaves them out. The types are defined here so
// that a dataset.Record can carry them to the scoring code without an exported field.
package drift

// Change describes drift in a table column: most records of the new data have values that differ from those in the
// training set.
type Change struct {
	Column string
	// Example is one of the column's new values. It is "" if the values are missing, or if Later is true.
	Example string
	// Rows is the number of records that show the change, and Of is the total number of readable records.
	Rows, Of int64
	// Later is true if the column holds dates that simply continue after the dates of the training set.
	Later bool
}

// IsMissing reports whether the change is that the values are missing.
func (c Change) IsMissing() bool { return c.Example == "" && !c.Later }

// Changes lists the table columns that have drifted from the training set. It is embedded in a record's type, to attach
// that information to the record.
type Changes struct{ shared, reported []Change }

// New returns the drifted columns to attach to a record. The first argument lists the drift that this record itself
// shows. The second lists all drift in the input stream, whether or not this record shows it, and is set only for the
// stream's first valid record.
func New(shared, reported []Change) Changes { return Changes{shared, reported} }

func (c Changes) lists() (shared, reported []Change) { return c.shared, c.reported }

// Of returns the drifted columns that are attached to a record: first the drift that the record itself shows, and then
// the drift of the whole input stream (see New).
func Of(record interface{ lists() (_, _ []Change) }) (shared, reported []Change) {
	return record.lists()
}
