package feed

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fakeLeader takes all steps of a job. An upload lasts for latency, and is then committed in its turn.
type fakeLeader struct {
	latency   time.Duration
	freeBytes int64
	sending   atomic.Int32

	mu                    sync.Mutex      // guards what follows
	faults                map[int64]error // the answer to the first upload of a step; nil refuses it
	next                  int64
	chain                 batchfile.Chain
	wrongChains           int
	sharedLink            bool
	inFlight, maxInFlight int
}

func (l *fakeLeader) PollFeed(context.Context, string) (*pb.PollFeedResponse, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &pb.PollFeedResponse{Next: l.next, Until: 1 << 30, LastSha256: l.chain.Last.String(), BatchesSha256: l.chain.All.String(), FreeBytes: l.freeBytes}, nil
}

func (l *fakeLeader) AppendFeed(ctx context.Context, _ string, shard batchfile.Shard, sent func()) error {
	shared := l.sending.Add(1) > 1
	time.Sleep(time.Millisecond)
	l.sending.Add(-1)
	sent()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.sharedLink = l.sharedLink || shared
	l.inFlight++
	defer func() { l.inFlight-- }()
	l.maxInFlight = max(l.maxInFlight, l.inFlight)

	for pause := l.latency; pause > 0 || l.next < shard.First; pause = 0 {
		l.mu.Unlock()
		select {
		case <-time.After(max(pause, time.Millisecond)):
		case <-ctx.Done():
		}
		l.mu.Lock()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	if err, fails := l.faults[shard.First]; fails || l.next != shard.First {
		delete(l.faults, shard.First)
		return err
	}
	for _, b := range shard.Batches {
		l.chain.Add(b.Digest())
	}
	if l.next = shard.End(); l.chain != shard.Chain {
		l.wrongChains++
	}
	return nil
}

// feedFor feeds a job for some time, from a loader that sends all that it may. It returns the steps that it has sent.
func feedFor(t *testing.T, d time.Duration, l *fakeLeader, spec *job.Spec, batch func(int64) []byte) (sent int64) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()

	var f *Feeder
	f = New(func(r Request) {
		for ; sent < r.Until; sent++ {
			f.Put(sent, batch(sent))
		}
	}, io.Discard)
	if err := f.Run(ctx, l, "fed", spec); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	f.encoder.await(0)
	return sent
}

// ids returns a batch of one record, which cannot be packed.
func ids(value int32, size int) []byte {
	x := safetensors.Tensor{Name: "x", Shape: []int{1, size / 4}, I32: make([]int32, size/4)}
	x.I32[0] = value

	var file bytes.Buffer
	_ = safetensors.Write(&file, []safetensors.Tensor{x}, nil) // a valid tensor, into memory
	return file.Bytes()
}

// The job takes any number of batches, but its link stands still. The loader's records have 1 kB.
func TestQueueIsBounded(t *testing.T) {
	const recordBytes, steps = 1 << 10, 2000
	for globalBatch, want := range map[int]struct{ least, most int64 }{
		1 << 8:  {100, 400}, // 100 MiB
		1 << 12: {6, 25},
		1 << 20: {2, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &fakeLeader{latency: time.Hour, freeBytes: 1 << 40}
			spec := &job.Spec{Steps: steps, FeedSteps: steps, GlobalBatch: globalBatch}
			if sent := feedFor(t, time.Minute, l, spec, func(int64) []byte { return ids(0, recordBytes) }); sent < want.least || sent > want.most {
				t.Errorf("the loader may send %d batches of %d kB, want %+v", sent, globalBatch, want)
			}
		})
	}
}

func TestShardsInFlight(t *testing.T) {
	const steps = 10 * batchfile.MaxSteps
	var want batchfile.Chain
	for step := range int64(steps) {
		batch, _ := parse(fedjob.Batch(step))
		want.Add(batch.Digest())
	}

	for name, c := range map[string]struct {
		freeBytes int64
		faults    map[int64]error
		inFlight  int
	}{
		"a full window":        {0, nil, 1},
		"a nearly full window": {1, nil, 1},
		"room for all":         {1 << 30, nil, maxUploads},
		"a failed upload":      {1 << 30, map[int64]error{0: io.ErrUnexpectedEOF}, maxUploads},
		"a refused upload":     {1 << 30, map[int64]error{0: nil}, maxUploads},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &fakeLeader{latency: time.Second, freeBytes: c.freeBytes, faults: c.faults}
			feedFor(t, time.Minute, l, &job.Spec{Steps: steps, FeedSteps: steps, GlobalBatch: fedjob.GlobalBatch}, fedjob.Batch)

			if l.next != steps || l.chain != want || l.wrongChains > 0 || l.maxInFlight != c.inFlight || l.inFlight > 0 {
				t.Errorf("%s: %d steps, %d wrong chains, up to %d shards in flight", name, l.next, l.wrongChains, l.maxInFlight)
			}
			if l.sharedLink {
				t.Errorf("%s: a shard has shared the link with a later one", name)
			}
		})
	}
}

// Later files are shorter, so their encodings end first.
func TestLargeBatchesKeepTheirOrderAndTheirMemory(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxEncodings))
	const steps = 3 * maxEncodings
	file := func(step int) []byte { return ids(int32(step), minParallelBytes*(maxEncodings-step%maxEncodings)) }

	f, reused := New(nil, io.Discard), 0
	for step := range steps {
		buffer := f.Buffer()
		if cap(buffer) > 0 {
			reused++
		}
		f.Put(int64(step), append(buffer, file(step)...))
	}
	f.End(steps)

	if len(f.queue) != steps+1 || f.err != nil || reused != steps-maxEncodings {
		t.Fatalf("%d batches are queued, and %d buffers were reused: %v", len(f.queue), reused, f.err)
	}
	for step := range steps {
		if want, _ := parse(file(step)); !bytes.Equal(f.queue[step], want) {
			t.Errorf("the batch of step %d differs", step)
		}
	}
}
