// Package drift describes table columns whose values have shifted in new data as a whole, such as a year column after
// New Year. Package dataset detects these columns, and anomaly scoring leaves them out. The types are defined here so
// that a dataset.Record can carry them to the scoring code without an exported field.
package drift

// Change describes a column whose values differ from the training set in most records of a stream.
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

// Changes holds the column changes that are attached to one record. It is embedded in the record's type.
type Changes struct{ shared, reported []Change }

// New returns the column changes to attach to a record. The list shared holds the changes that this record itself
// shows. The list reported is set on the first valid record of a stream, and holds all changes of the stream, whether
// or not that record shows them.
func New(shared, reported []Change) Changes { return Changes{shared, reported} }

func (c Changes) lists() (shared, reported []Change) { return c.shared, c.reported }

// Of returns the two lists of column changes that were attached to a record with New.
func Of(record interface{ lists() (_, _ []Change) }) (shared, reported []Change) {
	return record.lists()
}
