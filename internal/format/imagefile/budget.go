package imagefile

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Budget limits the total memory of the images that are being decoded concurrently. The limit matters because a file of
// a few kilobytes can decode to a gigabyte.
type Budget struct {
	free *semaphore.Weighted
	size int64
}

// NewBudget returns a Budget of size bytes. An image that needs more is decoded alone.
func NewBudget(size int64) *Budget { return &Budget{semaphore.NewWeighted(size), size} }

type budgetKey struct{}

// WithBudget returns a context that carries the memory budget, for later calls of Reserve.
func WithBudget(ctx context.Context, b *Budget) context.Context {
	return context.WithValue(ctx, budgetKey{}, b)
}

// HasBudget reports whether ctx has a Budget.
func HasBudget(ctx context.Context) bool { return ctx.Value(budgetKey{}) != nil }

// Reserve waits until the context's memory budget has enough free memory to decode the file, and reserves that memory.
// It returns at once if the context has no budget. The caller must call release when it no longer needs the pixels.
func Reserve(ctx context.Context, data []byte) (release func(), err error) {
	b, ok := ctx.Value(budgetKey{}).(*Budget)
	if !ok {
		return func() {}, nil
	}
	n := min(Memory(data), b.size)
	if err := b.free.Acquire(ctx, n); err != nil {
		return nil, err
	}
	return func() { b.free.Release(n) }, nil
}
