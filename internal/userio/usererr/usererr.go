// Package usererr classifies errors for the user. A usage error is a mistake in the user's input, and makes a command
// exit with code 2. A hint is an extra line after the error message that explains what to do.
package usererr

import (
	"errors"
	"fmt"
	"strings"
)

// Usage marks err as a mistake in the user's input: a flag, a job file or its data.
func Usage(err error) error { return inputError{err} }

// IsUsage reports whether err, or any error that it wraps, was marked by [Usage].
func IsUsage(err error) bool { return errors.As(err, new(inputError)) }

type inputError struct{ error }

func (e inputError) Unwrap() error { return e.error }

// Hint appends a line of advice to an error's message.
func Hint(err error, todo string) error { return hinted{err, todo} }

// HasHint reports whether err, or any error that it wraps, was created by [Hint].
func HasHint(err error) bool { return errors.As(err, new(hinted)) }

// Split separates an error's text into the message and the hints that were appended to it.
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

// ExitCode is an error that makes a command exit with the exit code of a program that it ran. Nothing is printed,
// because that program has already reported the problem.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprint("exit code ", int(e)) }

// Interruption is the error of an interrupted command that has more to report than "interrupted". Its cause explains
// how far the command got.
type Interruption struct{ Cause error }

func (e Interruption) Error() string { return e.Cause.Error() }
