package schema

import (
	"fmt"
	"strings"
)

// Error is one mistake in a Spec.
type Error struct {
	// Path locates the mistake in the job. It is a node's Path followed by the field, as in "model[3].units".
	Path string
	// Key is the offending key, if the error concerns a key of the mapping at Path instead of a value.
	Key string
	// Msg says what is wrong and what was expected.
	Msg string
}

// Error returns the path and the message.
func (e Error) Error() string {
	if e.Path == "" {
		return e.Msg
	}
	return e.Path + ": " + e.Msg
}

// Errors lists all mistakes in a Spec, in the order of the job file.
type Errors []Error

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

// addKey appends a mistake that concerns a key of the mapping at path, rather than its value.
func (e *Errors) addKey(path, key, format string, args ...any) {
	*e = append(*e, Error{Path: path, Key: key, Msg: fmt.Sprintf(format, args...)})
}

// Addf appends a mistake at the given path, with a formatted message.
func (e *Errors) Addf(path, format string, args ...any) {
	*e = append(*e, Error{Path: path, Msg: fmt.Sprintf(format, args...)})
}
