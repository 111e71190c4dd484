package core

import (
	"errors"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// Error is one thing that is wrong with a dataset: with what the job says about
// it, or with a file.
type Error struct {
	// Path is the field of the job that is wrong or names the file:
	// "data.train.images".
	Path string
	// File is the file as the job names it, "" if no file is to blame.
	File string
	// Line is the line of a text file, counted from 1; 0 if there is none.
	Line int
	// Record is the number of the record, counted from 0; it is given if HasRecord.
	Record    int64
	HasRecord bool
	// Msg says what is wrong and what to do.
	Msg string
	// Err is the cause, or nil. Msg says it already.
	Err error
}

// Error joins the place and the message.
func (e *Error) Error() string { return (*datafile.Error)(e).Error() }

// FieldPath returns the field of the job and the message without it.
func (e *Error) FieldPath() (path, message string) {
	return e.Path, (*datafile.Error)(e).Message()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Errors is all that is wrong with the data section of a job.
type Errors []*Error

// Error lists the errors, one a line.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, err := range e {
		lines[i] = err.Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap lets errors.As find a single Error.
func (e Errors) Unwrap() []error {
	errs := make([]error, len(e))
	for i, err := range e {
		errs[i] = err
	}
	return errs
}

// Public replaces the errors of the internal packages in err by *Error.
func Public(err error) error {
	var internal *datafile.Error
	if !errors.As(err, &internal) {
		return err
	}
	switch e := err.(type) {
	case *datafile.Error:
		return (*Error)(e)
	case interface{ Unwrap() []error }:
		var all []error
		for _, inner := range e.Unwrap() {
			all = append(all, Public(inner))
		}
		return errors.Join(all...)
	}
	return err
}

// OfRow tells an error of a row, after which the next one can be read, from others.
func OfRow(err error) (row *Error, other error) {
	if e := tablefile.RowError(err); e != nil {
		return (*Error)(e), nil
	}
	return nil, err
}
