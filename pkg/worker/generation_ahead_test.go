package worker

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// unreachable is a world in which no ring connects.
type unreachable struct {
	world
	events *[]string
}

func (u unreachable) connect(context.Context, *pb.Assignment, int) (ring, func(), error) {
	*u.events = append(*u.events, "connect")
	return nil, nil, errors.New("no route")
}

type closingBatches struct {
	events *[]string
}

func (c closingBatches) Close() { *c.events = append(*c.events, "close") }

// Only a new job knows its position before the ranks have agreed.
func TestNewJobsReadWhileTheyConnect(t *testing.T) {
	for generations, want := range map[uint64][]string{1: {"read", "connect", "close"}, 2: {"connect"}} {
		var events []string
		g := &generation{world: unreachable{events: &events}, reporter: &reporter{}, assignment: &pb.Assignment{Generation: generations},
			members: []*pb.Member{{Lanes: []int32{0}}, {Lanes: []int32{1}}}}
		g.task = &task{begin: func(context.Context, []*pb.Member) {}, train: func(context.Context, []int, position) (batches, error) {
			events = append(events, "read")
			return closingBatches{events: &events}, nil
		}}
		if err := g.run(t.Context(), t.Context()); err == nil || !slices.Equal(events, want) {
			t.Errorf("generation %d: %v, want %v: %v", generations, events, want, err)
		}
	}
}

func (c closingBatches) Next(context.Context) (*nn.Batch, error) {
	*c.events = append(*c.events, "wait")
	return nil, errors.New("no machine has the shard")
}

func TestRanksThatNeedAllShardsFirstWaitForTheirOwn(t *testing.T) {
	for _, c := range []struct {
		balances, connected bool
		want                []string
	}{
		{true, true, []string{"wait", "close"}},
		{true, false, []string{"close"}},
		{false, true, []string{"close"}},
	} {
		var events []string
		g := &generation{assignment: &pb.Assignment{Generation: 1}, members: []*pb.Member{{Lanes: []int32{0}}, {Lanes: []int32{1}}}}
		g.task = &task{begin: func(context.Context, []*pb.Member) {}, train: func(context.Context, []int, position) (batches, error) {
			return closingBatches{events: &events}, nil
		}}
		if c.balances {
			g.task.movable = &movable{}
		}

		g.readAhead(t.Context())(c.connected)
		if !slices.Equal(events, c.want) {
			t.Errorf("balances %t, connected %t: got %v, want %v", c.balances, c.connected, events, c.want)
		}
	}
}
