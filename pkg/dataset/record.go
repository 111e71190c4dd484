package dataset

import (
	"slices"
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
	// Kept has the fields of the columns that the stream keeps, as the file has them.
	Kept []string
	// Err says what is wrong with the record, which then has no values; nil if nothing is.
	Err *Error
	// Warnings name values that the training set has nothing like: numbers far outside its
	// range, unknown categories, texts of mostly unknown tokens.
	Warnings []Warning
	// Forecast says what a window of a series predicts; nil for other records.
	Forecast *Forecast

	data recordData
}

// recordData is the part of a Record that programs do not see.
type recordData struct {
	planes [][]byte   // encoded, in the order of the manifest
	window [][]string // Kept of each row of a window; nil for a gap
}

// dataOf returns the data of a record. A method would show in the released API.
func dataOf(r *Record) *recordData { return &r.data }

// newRecord returns a record of encoded columns.
func newRecord(planes ...[]byte) Record { return Record{data: recordData{planes: planes}} }

// Clone returns a copy of a record that stays valid after its Stream has moved on.
func (r *Record) Clone() *Record {
	c := *r
	c.Kept, c.Warnings, c.data.planes = slices.Clone(r.Kept), slices.Clone(r.Warnings), slices.Clone(r.data.planes)
	for i, column := range c.data.planes {
		c.data.planes[i] = slices.Clone(column)
	}
	return &c
}
