package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// mismatchError reports that results differ between workers although they should be bit-identical. Some machine must
// have computed, stored or transferred data incorrectly. The coordinator responds by rolling the job back (see
// cluster.Mismatch).
type mismatchError struct {
	// what describes the result that differs.
	what     string
	suspects []*pb.Member
	// outvoted is true if all of the suspected workers are known to be faulty. Otherwise it is only known that at least
	// one of them is faulty.
	outvoted bool
}

func (e *mismatchError) Error() string {
	if e.outvoted {
		return fmt.Sprintf("silent data corruption: %s computed %s wrongly, and is excluded until it restarts; check that machine's memory and CPU", names(e.suspects), e.what)
	}
	return fmt.Sprintf("silent data corruption: %s disagree on %s, and there is no majority; check these machines, or add a worker so that the faulty one is outvoted, then resume the job",
		names(e.suspects), e.what)
}

func (e *mismatchError) message(job string) *pb.ConnectRequest {
	m := &pb.Mismatch{JobId: job, Outvoted: e.outvoted, Error: e.Error()}
	for _, s := range e.suspects {
		m.SuspectWorkerIds = append(m.SuspectWorkerIds, s.WorkerId)
	}
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_Mismatch{Mismatch: m}}
}

// compareReplicas returns a mismatchError unless all ranks have the same training state. It performs an all-reduce, so
// it also acts as a barrier.
func (g *generation) compareReplicas(ctx context.Context) error {
	if len(g.members) == 1 {
		return nil
	}
	defer g.times.Enter(g.times.Enter(timeline.Checkpoint))

	digest, err := g.replica.digest()
	if err != nil {
		return err
	}
	return g.compare(ctx, digest)
}

// compare exchanges the given hash with the other ranks, and returns a mismatchError unless all ranks passed the same
// value.
func (g *generation) compare(ctx context.Context, digest uint64) error {
	all, err := g.allGather(ctx, digest)
	if err != nil {
		return err
	}
	return g.judge(all[0])
}

// allGather exchanges values among all ranks. In the result, element [i][r] is the i-th value of rank r.
func (g *generation) allGather(ctx context.Context, values ...uint64) ([][]uint64, error) {
	n := len(g.members)
	words := make([]int32, 2*n*len(values))
	for i, v := range values {
		words[2*(i*n+g.rank)], words[2*(i*n+g.rank)+1] = int32(v>>32), int32(v)
	}
	if err := g.ring.SumInt32(ctx, words); err != nil {
		return nil, broken(g.members, fmt.Errorf("the all-gather at %s failed: %w", g.replica.at, err))
	}
	all := make([]uint64, len(words)/2)
	for i := range all {
		all[i] = uint64(uint32(words[2*i]))<<32 | uint64(uint32(words[2*i+1]))
	}
	return slices.Collect(slices.Chunk(all, n)), nil
}

// judge takes the digest of each rank's training state, and returns a mismatchError if they are not all equal. The
// error blames the ranks that differ from the majority, or all ranks if there is no majority.
func (g *generation) judge(digests []uint64) error {
	right, count := majority(digests)
	if count == len(digests) {
		return nil
	}
	err := &mismatchError{what: "the state at " + g.replica.at.String(), outvoted: 2*count > len(digests)}
	for rank, d := range digests {
		if d != right || !err.outvoted {
			err.suspects = append(err.suspects, g.members[rank])
		}
	}
	return err
}

// majority returns the most frequent digest and its count.
func majority(digests []uint64) (value uint64, count int) {
	counts := make(map[uint64]int, 1)
	for _, d := range digests {
		counts[d]++
		if counts[d] > count {
			value, count = d, counts[d]
		}
	}
	return value, count
}

func names(members []*pb.Member) string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = fmt.Sprintf("worker %s (%s)", m.WorkerId, m.Address)
	}
	return strings.Join(out, ", ")
}

// digestInterval returns the number of steps between two checks that all ranks have the same training state. A check
// hashes all parameters. It is therefore done less often for a lazy optimizer, whose steps update only a fraction of
// the parameters.
func digestInterval(p *nn.Plan) int {
	const maxFactor = 50
	return digestEvery * min(max(p.Trained()/max(p.Updated(), 1), 1), maxFactor)
}
