package worker

import (
	"context"
	"errors"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// silentRing is a ring of one rank.
type silentRing struct{}

func (silentRing) SumInt32(context.Context, []int32) error { return nil }

func (silentRing) SumFloat32(context.Context, []float32) error { return nil }

func (silentRing) Gather(context.Context, [][]int32) error { return nil }

func (silentRing) SumPackedWith(context.Context, []int32, int, []int32) error { return nil }

func (silentRing) StartPacked(context.Context, []int32, int) error { return nil }

func (silentRing) Sent() int64 { return 0 }

func (silentRing) Near() bool { return false }
func (silentRing) Rank() int  { return 0 }
func (silentRing) Size() int  { return 2 }

// sameBatch always returns the same batch.
type sameBatch struct{ batch nn.Batch }

func (s *sameBatch) Next(context.Context) (*nn.Batch, error) { return &s.batch, nil }

func (s *sameBatch) Close() {}

func TestBrokenNamesTheSuspect(t *testing.T) {
	members := []*pb.Member{{WorkerId: "w1"}, {WorkerId: "w2"}}
	for _, c := range []struct {
		err  error
		want string
	}{
		{&allreduce.NeighbourError{WorkerID: "w2 at 10.0.0.2:7", Err: allreduce.ErrTimeout}, "w2"},
		{&allreduce.NeighbourError{WorkerID: "w2", Err: allreduce.ErrLeft}, ""}, // it left in an orderly way
		{&allreduce.NeighbourError{WorkerID: "rank 1", Err: allreduce.ErrTimeout}, ""},
		{errors.New("no neighbour's fault"), ""},
		{&brokenError{suspect: "w1", err: errors.New("known")}, "w1"},
	} {
		var b *brokenError
		if err := broken(members, c.err); !errors.As(err, &b) || b.suspect != c.want {
			t.Errorf("%v: suspect %q, want %q", c.err, b.suspect, c.want)
		}
	}
	if err := broken(members, nil); err != nil {
		t.Errorf("no error became %v", err)
	}
}
