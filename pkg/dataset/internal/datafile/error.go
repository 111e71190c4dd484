package datafile

import (
	"fmt"
	"strings"
)

// Error is a problem with a file or a field of the job. It has the fields of dataset.Error, which
// documents them, and is converted to that before it leaves pkg/dataset.
type Error struct {
	Path      string
	File      string
	Line      int
	Record    int64
	HasRecord bool
	Msg       string
	Err       error
}

// Error joins the place and the message.
func (e *Error) Error() string {
	if e.File == "" && e.Path != "" {
		return e.Path + ": " + e.Msg
	}
	return e.Message()
}

// Message returns the error without the field of the job.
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

// Append returns the error with something added to its message.
func (e *Error) Append(format string, args ...any) *Error {
	more := *e
	more.Msg += fmt.Sprintf(format, args...)
	return &more
}

// NewRecords stands for the field of the job in errors about new records.
const NewRecords = "records"
