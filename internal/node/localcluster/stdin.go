package localcluster

import (
	"context"
	"io"
)

// UntilEOF returns a context that is cancelled when the parent is done or the reader reaches EOF. The child processes
// of a local cluster use it on their standard input. Its goroutine runs until EOF, which may be as long as the program
// runs.
func UntilEOF(parent context.Context, in io.Reader) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // an error counts as the end of the input
	}()
	return ctx, cancel
}
