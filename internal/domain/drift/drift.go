// Package drift describes the columns that have changed in new records as a whole, such as the year after New Year.
// Package dataset finds them, and anomaly scores leave them out. They pass between the two without an exported field.
package drift

// Change is a column that is unlike the training set in most records of a stream.
type Change struct {
	Column string
	// Example is a new value; "" if the values are missing or Later.
	Example string
	// Rows counts the records that have changed, and Of all that could be read.
	Rows, Of int64
	// Later says that the column has dates, which only go on after those of the training set.
	Later bool
}

// IsMissing reports whether the change is that the values are missing.
func (c Change) IsMissing() bool { return c.Example == "" && !c.Later }

// Changes holds the changes of one record, and is embedded in it.
type Changes struct{ shared, reported []Change }

// New returns the changes of a record. It has those of shared. The first valid record of a stream
// reports all, whether it has them or not.
func New(shared, reported []Change) Changes { return Changes{shared, reported} }

func (c Changes) lists() (shared, reported []Change) { return c.shared, c.reported }

// Of returns what New was given for a record.
func Of(record interface{ lists() (_, _ []Change) }) (shared, reported []Change) {
	return record.lists()
}
