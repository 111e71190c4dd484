package feed

import (
	"context"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxUploads is the maximum number of shards (runs of consecutive batches) that are uploaded at once. Overlapping
// uploads keep the network busy while the leader syncs, replicates and commits a shard.
const maxUploads = 3

// uploads pipelines the uploads of consecutive shards. Each upload starts sending once the previous one has sent its
// last byte, because the job needs the earlier shard first. It does not wait for the previous response. The leader
// commits the shards in order.
type uploads struct {
	running []*upload     // oldest first
	ended   chan struct{} // ended is signaled when an upload finishes. Its capacity is 1.
}

type upload struct {
	shard  batchfile.Shard
	cancel context.CancelFunc
	sent   chan struct{} // sent is closed after the last byte, so that the next upload can start sending.
	done   chan struct{}
	err    error // err is valid once done is closed.
}

// start uploads a shard (a run of consecutive batches) in the background, by calling the given function. That function
// receives a callback, which it must call after it has sent the last byte.
func (u *uploads) start(ctx context.Context, shard batchfile.Shard, send func(ctx context.Context, sent func()) error) {
	var earlier <-chan struct{}
	if n := len(u.running); n > 0 {
		earlier = u.running[n-1].sent
	}
	ctx, cancel := context.WithCancel(ctx)
	up := &upload{shard: shard, cancel: cancel, sent: make(chan struct{}), done: make(chan struct{})}
	u.running = append(u.running, up)

	go func() {
		defer cancel()
		if earlier != nil {
			<-earlier
		}

		sent := sync.OnceFunc(func() { close(up.sent) })
		up.err = send(ctx, sent)
		sent()
		close(up.done)
		signal(u.ended)
	}()
}

// collect removes finished uploads from the front of the list, and returns their number. If one of them failed, collect
// cancels all remaining uploads and returns the error.
func (u *uploads) collect() (ended int, err error) {
	for len(u.running) > 0 {
		oldest := u.running[0]
		select {
		case <-oldest.done:
		default:
			return ended, nil
		}

		u.running[0], u.running = nil, u.running[1:]
		ended++
		if oldest.err != nil {
			u.cancel()
			return ended, oldest.err
		}
	}
	return ended, nil
}

// cancel cancels all uploads and waits for them to finish.
func (u *uploads) cancel() {
	for _, up := range u.running {
		up.cancel()
	}
	for _, up := range u.running {
		<-up.done
	}
	u.running = nil
}

// next returns the first step of the next shard to upload, and whether another upload may start now. If the job needs
// batches that come before the shards in flight, next cancels those uploads.
func (u *uploads) next(wanted *pb.PollFeedResponse) (first int64, ok bool) {
	if len(u.running) > 0 && u.running[0].shard.First > wanted.Next {
		u.cancel()
	}

	first, free := wanted.Next, wanted.FreeBytes
	for _, up := range u.running {
		if up.shard.End() > wanted.Next {
			first, free = up.shard.End(), free-up.shard.Bytes()
		}
	}
	return first, len(u.running) == 0 || len(u.running) < maxUploads && free > 0 && first < wanted.Until
}

// await returns once an upload has ended, or after pollEvery.
func (u *uploads) await(ctx context.Context) {
	select {
	case <-u.ended:
	case <-time.After(pollEvery):
	case <-ctx.Done():
	}
}

// maxFailures is how many consecutive uploads may fail while the leader still responds to polls. A full store is not a
// failure: the leader asks the client to poll again, and reports the lack of disk space in the job's status.
const maxFailures = 30

// signal sends on a channel without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
