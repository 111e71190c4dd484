// Package panics turns panics into errors, so that the work that panicked fails but
// the process continues. A panic can be caught only on the goroutine where it happens.
// Code that hands work to another goroutine must therefore catch panics there. Where it
// waits for the result, it returns the error or panics with it again.
package panics

import (
	"fmt"
	"runtime/debug"
)

// Error is a caught panic.
type Error struct {
	Value any    // the argument of panic
	Stack []byte // the stack trace of the goroutine that panicked
}

func (e *Error) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// Catch recovers from a panic and stores it in *err as an *Error. Use it as `defer panics.Catch(&err)` in a function
// with the named result err. If the panic value is already an *Error, because it was caught and raised again, it is
// kept with its original stack trace.
func Catch(err *error) {
	v := recover()
	if v == nil {
		return
	}
	e, ok := v.(*Error)
	if !ok {
		e = &Error{Value: v, Stack: debug.Stack()}
	}
	*err = e
}
