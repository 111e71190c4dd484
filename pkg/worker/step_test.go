package worker

import (
	"context"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A steady step allocates nothing, with and without a pipeline. (pkg/allreduce tests its
// links itself.)
func TestStepAllocatesNothing(t *testing.T) {
	for name, members := range map[string]int{"alone": 1, "in a ring": 2} {
		_, step := stepping(t, newToy(simLanes, func(string) {}), members)
		step()
		if n := testing.AllocsPerRun(50, step); n != 0 {
			t.Errorf("%s: a step allocates %v times", name, n)
		}
	}
}

// stepping returns a generation whose ring is silent, and a function that trains a step in it.
func stepping(t *testing.T, l learner, members int) (*generation, func()) {
	g := &generation{
		task:    &task{job: "j", metrics: []string{"m"}, span: span{Epochs: 1, StepsPerEpoch: 1 << 30, Steps: 1 << 30}},
		replica: &replica{learner: l}, members: slices.Repeat([]*pb.Member{{Lanes: []int32{0, 1}}}, members), ring: silentRing{},
		assignment: &pb.Assignment{}, reporter: &reporter{}, times: timeline.New(), log: zap.NewNop(),
	}
	g.replica.start()
	g.reporter.begin(g.task, 1, g.replica, true)
	source := &sameBatch{}
	source.batch.Lanes, source.batch.Rows, source.batch.Records = []int{0, 1}, []int{0, 1, 2}, []int64{3, 4}
	g.task.train = func(context.Context, []int, position) (batches, error) { return source, nil }
	s, err := g.newStepper(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return g, func() {
		source.batch.Step = g.replica.at.Step
		if err := s.step(); err != nil {
			t.Fatal(err)
		}
	}
}

// Two ranks agree over a real ring in memory, and end with the same position and digest. So
// the simulation's ring behaves like a real one.
func TestAgreementOverRealRings(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(rank int, r *replica)
		want    position
	}{
		"one is ahead": {func(rank int, r *replica) {
			if rank == 1 {
				r.start()
				r.commit()
				r.overflow(false)
			}
		}, position{0, 1, 1, edition.First}},
		"one has the checkpoint of an earlier build": {func(rank int, r *replica) {
			r.start()
			r.commit()
			if rank == 0 {
				r.at.Edition--
				r.learner.(*toy).w[0]++
			}
		}, position{0, 1, 0, edition.First}},
		"both continued from different checkpoints of it": {func(rank int, r *replica) {
			r.start()
			for step := range 2 {
				if step == rank {
					r.at.Edition--
				}
				r.commit()
			}
			r.learner.(*toy).w[0] += float32(rank)
		}, position{0, 2, 0, max(position{0, 0, 0, edition.First - 1}.lineage(edition.First), position{0, 1, 0, edition.First - 1}.lineage(edition.First))}},
		"both have the checkpoint of an earlier build": {func(_ int, r *replica) {
			r.start()
			r.at.Edition--
		}, position{Edition: edition.First - 1}}, // until they compute a step
	} {
		t.Run(name, func(t *testing.T) {
			states := agreement(t, c.prepare)
			if states[0].at != c.want || states[1].at != c.want {
				t.Errorf("agreed on %+v and %+v, want %+v", states[0].at, states[1].at, c.want)
			}
			a, _ := states[0].digest()
			if b, _ := states[1].digest(); a != b {
				t.Errorf("digests %x and %x", a, b)
			}
		})
	}
}

// agreement lets two ranks agree over a real ring.
func agreement(t *testing.T, prepare func(rank int, r *replica)) []*replica {
	t.Helper()
	links := linktest.Ring(2)
	members := []*pb.Member{{WorkerId: "w0"}, {WorkerId: "w1"}}
	errs := make(chan error, 2)
	states := make([]*replica, 2)
	w := &simWorker{net: &simNet{workers: map[string]*simWorker{}}}
	w.net.workers[""] = w // both ranks, to each other
	process, _ := w.newProcess()
	defer process.kill()
	for rank := range 2 {
		r, err := allreduce.New(rank, 2, links[rank], allreduce.Options{StepTimeout: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		states[rank] = &replica{learner: newToy(simLanes, func(string) {})}
		prepare(rank, states[rank])
		g := &generation{
			world: process,
			task:  &task{job: "j", digest: "d"}, replica: states[rank], rank: rank, members: members,
			assignment: &pb.Assignment{JobId: "j", Generation: 1}, ring: r, times: timeline.New(), log: zap.NewNop(), reporter: &reporter{},
		}
		go func() { errs <- g.agree(t.Context()) }()
	}
	for range 2 {
		if err := <-errs; err != nil {
			t.Fatal(err)
		}
	}
	return states
}

// probingToy is a toy whose first attempt is a probe.
type probingToy struct {
	*toy
	probed bool
}

func (p *probingToy) Probing() bool { return !p.probed }

func (p *probingToy) Gradient(b *nn.Batch, ready func(bucket int)) error {
	if p.probed {
		return p.toy.Gradient(b, ready)
	}
	return nil
}

func (p *probingToy) Settle() (nn.Outcome, error) {
	if p.probed {
		return p.toy.Settle()
	}
	p.probed = true
	return nn.Outcome{Repeat: true, Probe: true}, nil
}

// A probe is neither a repeated step nor work from which the speed of a rank follows.
func TestAProbeIsNotCounted(t *testing.T) {
	plain, step := stepping(t, newToy(simLanes, func(string) {}), 2)
	step()
	probing, step := stepping(t, &probingToy{toy: newToy(simLanes, func(string) {})}, 2)
	step()
	if probing.worked != plain.worked || probing.replica.repeats != plain.replica.repeats {
		t.Errorf("work on %v records with %d repeats, want %v with %d", probing.worked, probing.replica.repeats, plain.worked, plain.replica.repeats)
	}
}
