package core

import (
	"errors"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// Error describes one problem with a dataset, either in the job's data section or in a data file.
type Error struct {
	// Path is the job field that is wrong, or that refers to the faulty file, such as "data.train.images".
	Path string
	// File is the file's name as it is written in the job. It is empty if the error is not about a file.
	File string
	// Line is the 1-based line number in a text file, or 0 if no line applies.
	Line int
	// Record is the 0-based record number. It is valid only if HasRecord is true.
	Record    int64
	HasRecord bool
	// Msg describes the problem and how to fix it.
	Msg string
	// Err is the underlying error, or nil. Its text is already included in Msg.
	Err error
}

// Error returns the message, preceded by the location of the problem.
func (e *Error) Error() string { return (*datafile.Error)(e).Error() }

// FieldPath returns the path of the job field and the error message separately.
func (e *Error) FieldPath() (path, message string) {
	return e.Path, (*datafile.Error)(e).Message()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Errors lists all problems in the data section of a job.
type Errors []*Error

// Error returns the errors, one per line.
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

// Public converts each *datafile.Error in err to the exported type *Error, so that callers outside this module can
// inspect it. It also converts the members of joined errors.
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

// OfRow separates recoverable errors from fatal ones. If err affects only one row, so that reading can continue with
// the next, it is returned as row. Any other error is returned as other.
func OfRow(err error) (row *Error, other error) {
	if e := tablefile.RowError(err); e != nil {
		return (*Error)(e), nil
	}
	return nil, err
}
