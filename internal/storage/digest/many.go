package digest

import (
	"cmp"
	"context"
	"os"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Each calls do with the numbers below n, on some threads or with 0 on all cores, until one call fails. The index stays open meanwhile.
func Each(ctx context.Context, n, threads int, do func(ctx context.Context, i int) error) error {
	if o := operationOf(ctx); o.index != "" {
		if o.opened, _ = os.Open(o.index.path()); o.opened != nil { // otherwise each lookup tries again
			defer o.opened.Close() // opened for reading only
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

// OfPath is Of for the file at a path. read, unless it is nil, is told the length of each part that had to be read.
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
