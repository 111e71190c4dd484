package datafile

import (
	"fmt"
	"strings"
)

// Error describes a problem with a data file or a job field. It has the same fields as dataset.Error, where they are
// documented. It is converted to that type before internal/data/dataset returns it.
type Error struct {
	Path      string
	File      string
	Line      int
	Record    int64
	HasRecord bool
	Msg       string
	Err       error
}

// Error returns the message, preceded by the location of the problem.
func (e *Error) Error() string {
	if e.File == "" && e.Path != "" {
		return e.Path + ": " + e.Msg
	}
	return e.Message()
}

// Message returns the message with its file, line and record, but without the job field.
func (e *Error) Message() string {
	var b strings.Builder
	if e.File != "" {
		b.WriteString(e.File + ": ")
	}
	if e.Line > 0 {
		fmt.Fprintf(&b, "line %d: ", e.Line)
	}
	if e.HasRecord {
		fmt.Fprintf(&b, "record %d: ", e.Record)
	}
	b.WriteString(e.Msg)
	return b.String()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Append returns a copy of the error with the formatted text appended to its message.
func (e *Error) Append(format string, args ...any) *Error {
	more := *e
	more.Msg += fmt.Sprintf(format, args...)
	return &more
}

// NewRecords is the Error.Path for records that are read for prediction or evaluation. No job field refers to such
// records.
const NewRecords = "records"
