// Package drift names the dates and years of a table row that have moved on since a model was trained, such as a year
// column after New Year. Every new row has such values, so they are not anomalies. Package dataset detects them, and
// anomaly scoring leaves them out. The type is defined here so that a dataset.Record can carry them to the scoring code
// without an exported field.
package drift

// Columns lists the columns of one record that have moved on. It is embedded in the record's type.
type Columns struct{ names []string }

// New returns the list of the named columns.
func New(names []string) Columns { return Columns{names} }

func (c Columns) list() []string { return c.names }

// Of returns the names of the columns that have moved on in a record.
func Of(record interface{ list() []string }) []string { return record.list() }
