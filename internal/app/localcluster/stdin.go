package localcluster

import (
	"context"
	"io"
)

// UntilEOF returns a context that ends with parent or when in ends. Processes that
// Start launches use it on their standard input. Its goroutine lives until in ends,
// which may be as long as the program runs.
func UntilEOF(parent context.Context, in io.Reader) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // an error counts as the end of the input
	}()
	return ctx, cancel
}
