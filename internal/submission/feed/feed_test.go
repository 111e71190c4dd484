package feed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func frames(steps ...int64) (text string) {
	for _, step := range steps {
		text += fmt.Sprintf("batch %d %d\n%s", step, len(fedjob.Batch(step)), fedjob.Batch(step))
	}
	return text
}

func TestLoaderFollowsTheJob(t *testing.T) {
	var warnings strings.Builder
	f := New(nil, &warnings)
	f.replay.done = true
	for _, c := range []struct {
		next    int64
		request *Request
		sent    []int64
		queued  int
	}{
		{10, &Request{From: new(int64(9)), Until: 12}, nil, 0},
		{10, nil, []int64{8, 9, 10, 11}, 2},
		{11, &Request{Until: 16}, []int64{12}, 2},
		{3, &Request{From: new(int64(2)), Until: 8}, []int64{13, 14, 2, 3}, 1},
		{18, &Request{From: new(int64(17)), Until: 20}, []int64{4, 17, 18, 19}, 2},
		{20, nil, nil, 0},
	} {
		last, _ := parse(fedjob.Batch(c.next - 1))
		got := f.follow(&pb.PollFeedResponse{Next: c.next, Until: c.next + 5, LastSha256: last.Digest().String()}, &job.Spec{Steps: 20, FeedSteps: 10, GlobalBatch: 10})
		pipe.Read(strings.NewReader(frames(c.sent...)), f, nil)

		if diff := cmp.Diff(c.request, got); diff != "" || len(f.queue) != c.queued || f.err != nil || warnings.Len() > 0 {
			t.Fatalf("at step %d, %d are queued: %v %s\n%s", c.next, len(f.queue), f.err, &warnings, diff)
		}
	}
}

// withoutQuorum is a leader that answers, but cannot replicate shards.
type withoutQuorum struct{}

func (withoutQuorum) PollFeed(context.Context, string) (*pb.PollFeedResponse, error) {
	return &pb.PollFeedResponse{Until: 1}, nil
}

func (withoutQuorum) AppendFeed(context.Context, string, batchfile.Shard, func()) error {
	time.Sleep(10 * time.Second)
	return client.ErrUnreachable
}

func TestUploadsThatKeepFailingAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()

		var f *Feeder
		f = New(func(Request) { f.Put(0, fedjob.Batch(0)) }, io.Discard)
		if err := f.Run(ctx, withoutQuorum{}, "fed", &job.Spec{Steps: 20, FeedSteps: 10, GlobalBatch: 10}); !errors.Is(err, client.ErrUnreachable) {
			t.Errorf("got %v, want the error of the uploads", err)
		}
	})
}

func TestBadFrames(t *testing.T) {
	for input, want := range map[string]string{
		frames(0, 2):   "no batch for step 2",
		"pause 3\n":    "of the same release",
		"end -1\n":     "batch header",
		"batch 0 -1\n": "batch header",
		"batch 0 10\n\x02\x00\x00\x00\x00\x00\x00\x00{}": "no arrays",
	} {
		f := New(nil, io.Discard)
		pipe.Read(strings.NewReader(input), f, nil)
		if err := f.Run(t.Context(), nil, "fed", nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// Every batch that is accepted can be read again.
func FuzzReadFrames(f *testing.F) {
	f.Add(frames(0) + "continue\n")
	f.Fuzz(func(t *testing.T, input string) {
		feeder := New(nil, io.Discard)
		pipe.Read(strings.NewReader(input), feeder, nil)
		feeder.encoder.await(0)

		for _, b := range feeder.queue {
			var out bytes.Buffer
			if err := batchfile.CopyLanes(&out, bytes.NewReader(b), 0, batchfile.Lanes{Firsts: []uint32{0}, Count: 1}); err != nil || !bytes.Equal(out.Bytes(), b) {
				t.Errorf("%d of %d bytes: %v", out.Len(), len(b), err)
			}
		}
	})
}
