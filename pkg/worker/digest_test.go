package worker

import (
	"math"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fixedState is a learner with the given weights.
type fixedState struct {
	learner
	weights []float32
}

func (s fixedState) Checkpoint() []nn.Tensor {
	return []nn.Tensor{{F32: s.weights}, {I32: []int32{-1, 2}}}
}

// rampReplica returns a replica and its n weights.
func rampReplica(n int) (*replica, []float32) {
	weights := make([]float32, n)
	for i := range weights {
		weights[i] = float32(i)
	}
	weights[1], weights[2] = float32(math.NaN()), float32(math.Inf(-1))
	return &replica{learner: fixedState{weights: weights}, held: true}, weights
}

func TestDigestOfManyChunks(t *testing.T) {
	r, weights := rampReplica(5*digestChunk + 7)
	const want = 0xf793f06e31c9223e // the next release must compute it too
	for _, r.threads = range []int{0, 1, 2, 3, 64} {
		weights[1] = math.Float32frombits(0xFF800001 + uint32(r.threads))
		if got, err := r.digest(); got != want || err != nil {
			t.Errorf("%d threads: got %#x, %v", r.threads, got, err)
		}
	}

	for _, i := range []int{0, 2, 3, 5, digestChunk - 1, digestChunk, len(weights) - 1} {
		weights[i] = -weights[i]
		if got, _ := r.digest(); got == want {
			t.Errorf("the digest does not depend on weight %d", i)
		}
		weights[i] = -weights[i]
	}
}

// Ranks with different numbers of threads compute the same digest, and enable all features of this release.
func TestDigestInRing(t *testing.T) {
	members := []*pb.Member{{WorkerId: "w0"}, {WorkerId: "w1"}, {WorkerId: "w2"}}
	shared := &simRing{broken: make(chan struct{}), members: []string{"w0", "w1", "w2"}}
	var ranks sync.WaitGroup
	for rank := range members {
		process, _ := (&simWorker{}).newProcess()
		r, _ := rampReplica(3 * digestChunk)
		r.threads = rank + 1
		g := &generation{rank: rank, members: members, ring: &simSeat{shared, rank, process}, replica: r, task: &task{}, reporter: &reporter{}, times: timeline.New()}
		check := func(err error) {
			if err != nil {
				t.Errorf("rank %d: %v", rank, err)
			}
		}

		ranks.Go(func() {
			striped := false
			g.allowStripes = func() { striped = true }
			_, _, _, err := g.furthest(t.Context())
			check(err)
			check(g.compareReplicas(t.Context()))
			if !striped || g.reportsProgress != (rank == 0) {
				t.Errorf("rank %d: stripes %t, reports progress %t", rank, striped, g.reportsProgress)
			}
		})
	}
	ranks.Wait()
}
