// Package usererr classifies errors for the user. A usage error is a mistake in the input, for which a
// command exits with 2. A hint is a line after the error that says what to do.
package usererr

import (
	"errors"
	"fmt"
	"strings"
)

// Usage marks err as a mistake in the user's input: a flag, a job file or its data.
func Usage(err error) error { return inputError{err} }

// IsUsage reports whether Usage has marked err, or an error that it wraps.
func IsUsage(err error) bool { return errors.As(err, new(inputError)) }

type inputError struct{ error }

func (e inputError) Unwrap() error { return e.error }

// Hint adds a line to err that says what to do.
func Hint(err error, todo string) error { return hinted{err, todo} }

// HasHint reports whether Hint has added a line to err, or to an error that it wraps.
func HasHint(err error) bool { return errors.As(err, new(hinted)) }

// Split returns the text of err without the hints at its end, and those hints.
func Split(err error) (message, hints string) {
	text := err.Error()
	message = text
	for h := (hinted{}); errors.As(err, &h); err = h.error {
		message = strings.TrimSuffix(message, hintIndent+h.todo)
	}
	return message, strings.TrimPrefix(text[len(message):], hintIndent)
}

const hintIndent = "\n  "

type hinted struct {
	error
	todo string
}

func (e hinted) Error() string { return e.error.Error() + hintIndent + e.todo }
func (e hinted) Unwrap() error { return e.error }

// ExitCode is the error of a command that passes on the exit code of another program, which has printed its own message.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprint("exit code ", int(e)) }

// Interruption says where an interrupted command has stopped.
type Interruption struct{ Cause error }

func (e Interruption) Error() string { return e.Cause.Error() }
