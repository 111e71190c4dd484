package core

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/drift"
)

// Record is one record that has been read from a file, together with its location in that file.
type Record struct {
	// Number is the 0-based position of the record in its file. Skipped records are counted too. For a window of a time
	// series, it is the number of the window's first row.
	Number int64
	// Line is the 1-based line on which the record begins in a table, or 0 if the file has no lines. For a window of a
	// time series, it is the line of the window's last row.
	Line int
	// File is the path of an image within its folder or archive. For a table that consists of several files, it is the
	// file that contains the row.
	File string
	// ID is the record's key in a JSON object that is keyed by id, or its index in a pandas DataFrame. It is empty for
	// other records.
	ID string
	// Kept holds the unparsed values of the columns that Stream.Keep lists.
	Kept []string
	// Err is nil if the record is valid. Otherwise it describes the problem, and the record has no values.
	Err *Error
	// Warnings reports values that are unlike anything in the training set: numbers far outside its range, unknown
	// categories, and texts that consist mostly of unknown tokens.
	Warnings []Warning
	// Forecast describes what is to be predicted from a window of a time series. It is nil for other records.
	Forecast *Forecast
	// Sentence holds the words and the token windows of a record in format tagged. It is nil for other records.
	Sentence *Sentence
	// User is the id of the user, in format interactions.
	User string
	// Prompt holds the tokens of a prompt in format language. Such a record has no other values. Unlike the rest of the
	// record, the slice stays valid after the stream moves on.
	Prompt []int32

	data recordData
	drifted
}

// drifted is an unexported alias, so that Record can embed drift.Columns without adding a field to the public API.
// drift.Of reads the embedded value.
type drifted = drift.Columns

// SetDrifted attaches to the record the dates and years that have moved on since training. drift.Of reads them back.
func SetDrifted(r *Record, c drift.Columns) { r.drifted = c }

// recordData holds the fields of a Record that are not part of the public API.
type recordData struct {
	Planes [][]byte // the encoded columns, in the order of shard.Manifest.Planes
	// Window holds the unparsed values of the kept columns (see Record.Kept) for each row of a time series window. The
	// entry for a missing row is nil.
	Window [][]string
	Blank  bool // true for a table row whose fields are all empty
}

// DataOf returns the unexported data of a record. It is a function because a method would become part of the public
// API.
func DataOf(r *Record) *recordData { return &r.data }

// NewRecord returns a record of encoded columns.
func NewRecord(planes ...[]byte) Record { return Record{data: recordData{Planes: planes}} }

// Clone returns a copy of a record that stays valid after its Stream has moved on.
func (r *Record) Clone() *Record {
	c := *r
	c.Kept, c.Warnings, c.data.Planes = slices.Clone(r.Kept), slices.Clone(r.Warnings), slices.Clone(r.data.Planes)
	for i, column := range c.data.Planes {
		c.data.Planes[i] = slices.Clone(column)
	}
	return &c
}
