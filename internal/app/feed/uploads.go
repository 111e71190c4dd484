package feed

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxUploads is the number of shards in flight. The link stays busy while the leader syncs, replicates and commits one.
const maxUploads = 3

// uploads are the consecutive shards in flight. Each is sent after the one before, which the job needs sooner,
// but without waiting for its answer. The leader commits them in order.
type uploads struct {
	running []*upload     // oldest first
	ended   chan struct{} // has room for one
}

type upload struct {
	shard  batchfile.Shard
	cancel context.CancelFunc
	sent   chan struct{} // closed once the next may use the link
	done   chan struct{}
	err    error // valid after done
}

// start begins an upload. send calls sent after the last byte.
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

// collect removes the oldest uploads as far as they have ended, and counts them. After an error it cancels the rest.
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

// cancel ends all uploads, and waits for that.
func (u *uploads) cancel() {
	for _, up := range u.running {
		up.cancel()
	}
	for _, up := range u.running {
		<-up.done
	}
	u.running = nil
}

// next returns the first step of a further shard, and whether the job has room for that. It cancels
// the uploads if the job lacks the batches before them.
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

// maxFailures is the number of uploads in a row that may fail although the leader answers polls. A full store does not count.
const maxFailures = 30

// failures tracks the uploads of a job that have failed in a row.
type failures struct {
	warn io.Writer
	job  string

	count int
	full  bool // the user knows that the store is full
}

// add notes the error of an upload, and returns it if the feeder should give up.
func (f *failures) add(err error) error {
	switch {
	case connect.LacksRoom(err): // from a leader of release 0.8; others put it into the job's reason
		if !f.full {
			pipe.Notify(f.warn, "waiting for the cluster to have room for the batches of %s: %v", f.job, err)
		}
		f.full = true
	case f.count == maxFailures:
		return err
	default:
		f.count++
	}
	return nil
}

// signal fills a channel that has room for one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
