package cli

import (
	"context"
	"io"

	reports "github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newCounter returns a function that shows on out how many items are done. Call end after the last.
func newCounter(out io.Writer) (show func(doing string, done, total int64), end func()) {
	t := newTransfer(out, "")
	t.counts, t.passing = true, true
	return func(doing string, done, total int64) {
		if doing == "" {
			return
		}
		t.mu.Lock()
		t.what, t.done = doing, 0 // each split counts from the start
		t.mu.Unlock()
		t.update(done, total)
	}, t.end
}

// showReading returns a context that shows on out how far this process has read a job's data.
func showReading(ctx context.Context, out io.Writer) (_ context.Context, end func()) {
	show, end := newCounter(out)
	return reports.With(ctx, show), end
}

// showReadingOnTerminal is showReading that shows nothing unless out is a terminal.
func showReadingOnTerminal(ctx context.Context, out io.Writer) (_ context.Context, end func()) {
	if !isTerminal(out) {
		out = io.Discard
	}
	return showReading(ctx, out)
}

// submitJob submits a job, and shows on out how far the cluster has read its data.
func submitJob(ctx context.Context, c *client.Client, request *pb.SubmitRequest, out io.Writer) (*pb.SubmitResponse, error) {
	show, end := newCounter(out)
	defer end()
	return c.SubmitWithProgress(ctx, request, show)
}
