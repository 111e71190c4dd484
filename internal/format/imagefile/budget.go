package imagefile

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Budget bounds the memory of the images that are decoded at once. A file of a few kilobytes can
// take a gigabyte.
type Budget struct {
	free *semaphore.Weighted
	size int64
}

// NewBudget returns a Budget of size bytes. An image that needs more is decoded alone.
func NewBudget(size int64) *Budget { return &Budget{semaphore.NewWeighted(size), size} }

type budgetKey struct{}

// WithBudget returns a context in which Reserve draws on b.
func WithBudget(ctx context.Context, b *Budget) context.Context {
	return context.WithValue(ctx, budgetKey{}, b)
}

// HasBudget reports whether ctx has a Budget.
func HasBudget(ctx context.Context) bool { return ctx.Value(budgetKey{}) != nil }

// Reserve waits until the Budget of ctx, if it has one, has room to decode a file. The caller must
// call release when it no longer needs the pixels.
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
