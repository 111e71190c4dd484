package digest

import (
	"cmp"
	"context"
	"os"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Each calls do concurrently for every i in [0, n), and stops at the first error. It uses the given number of
// goroutines, or one per CPU if threads is 0. It keeps the digest index open during the calls, which speeds up their
// lookups.
func Each(ctx context.Context, n, threads int, do func(ctx context.Context, i int) error) error {
	if o := operationOf(ctx); o.index != "" {
		// If the index cannot be opened now, each lookup tries to open it again.
		o.opened, _ = os.Open(o.index.path())
		if o.opened != nil {
			defer o.opened.Close() // Ignore the error: the file was only read.
			ctx = context.WithValue(ctx, operationKey{}, o)
		}
	}

	g, running := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range min(cmp.Or(threads, runtime.GOMAXPROCS(0)), n) {
		g.Go(func() error {
			for i := int(next.Add(1)) - 1; i < n && running.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(running, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return cmp.Or(g.Wait(), context.Cause(ctx))
}

// OfPath opens the file at path and returns its digest, using cached results as [Of] does. If the read callback is not
// nil, it is called with the size of each chunk that has to be read.
func OfPath(ctx context.Context, open Opener, path string, read func(n int)) (d File, err error) {
	unopened := open.with([]string{path}, func(files []*os.File) { d, err = of(ctx, counter(read), files) })
	return d, cmp.Or(unopened, err)
}

type counter func(n int)

func (count counter) Write(p []byte) (int, error) {
	if count != nil {
		count(len(p))
	}
	return len(p), nil
}
