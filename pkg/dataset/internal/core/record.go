package core

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/drift"
)

// Record is one record on its way from a file into a batch, with its place in the file.
type Record struct {
	// Number counts the records of the file from 0, those that are left out too. That
	// of a window is the number of its first row.
	Number int64
	// Line is the line of a table on which the record begins, counted from 1; 0 if the
	// file has no lines. That of a window is the line of its last row.
	Line int
	// File is the file of an image, within the folder or archive; or of a row, if its table has several.
	File string
	// ID is the key of a record in JSON that is keyed by id, or its index in a frame of pandas; otherwise "".
	ID string
	// Kept has the fields of the columns that the stream keeps, as the file has them.
	Kept []string
	// Err says what is wrong with the record, which then has no values; nil if nothing is.
	Err *Error
	// Warnings name values that the training set has nothing like: numbers far outside its
	// range, unknown categories, texts of mostly unknown tokens.
	Warnings []Warning
	// Forecast says what a window of a series predicts; nil for other records.
	Forecast *Forecast
	// Sentence has the words and the windows of a record of format tagged; nil for other records.
	Sentence *Sentence
	// User is the id of the user, in format interactions.
	User string
	// Prompt has the tokens of a new record of format language, which has no other values. They stay valid.
	Prompt []int32

	data recordData
	changes
}

// changes is embedded in a Record under this name, so that programs do not see it. drift.Of reads it.
type changes = drift.Changes

// SetChanges sets the changes of a record.
func SetChanges(r *Record, c drift.Changes) { r.changes = c }

// recordData is the part of a Record that programs do not see.
type recordData struct {
	Planes [][]byte   // encoded, in the order of the manifest
	Window [][]string // Kept of each row of a window; nil for a gap
	Blank  bool       // it is a row of a table without any value
}

// DataOf returns the data of a record. A method would show in the released API.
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
