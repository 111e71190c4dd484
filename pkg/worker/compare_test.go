package worker

import (
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJudge(t *testing.T) {
	members := []*pb.Member{{WorkerId: "w0"}, {WorkerId: "w1"}, {WorkerId: "w2"}}
	for want, digests := range map[string][]uint64{
		"": {7, 7, 7}, "outvoted [w1]": {7, 9, 7}, "suspects [w0 w1 w2]": {7, 8, 9}, "suspects [w0 w1]": {7, 9},
	} {
		g := &generation{members: members[:len(digests)], replica: &replica{held: true}}
		if got := verdict(g.judge(digests)); got != want {
			t.Errorf("digests %v: %q, want %q", digests, got, want)
		}
	}
}

// A single changed bit anywhere in the state changes the digest.
func TestDigestSeesEveryBit(t *testing.T) {
	fresh := func() *replica {
		l := newToy(2, func(string) {})
		r := &replica{learner: l}
		r.start()
		r.commit()
		r.endEpoch(epochResult{TrainLoss: 1}, span{Epochs: 9})
		return r
	}
	digest := func(r *replica) uint64 {
		d, err := r.digest()
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	want := digest(fresh())
	if got := digest(fresh()); got != want {
		t.Fatalf("equal replicas have digests %x and %x", want, got)
	}
	for name, change := range map[string]func(*replica){
		"parameter": func(r *replica) { r.learner.(*toy).w[3] = -r.learner.(*toy).w[3] },
		"slot":      func(r *replica) { r.learner.(*toy).slot[5] += 1e-7 },
		"exponent":  func(r *replica) { r.learner.(*toy).exponents[1]++ },
		"step":      func(r *replica) { r.at.Step++ },
		"attempt":   func(r *replica) { r.at.Attempt++ },
		"edition":   func(r *replica) { r.at.Edition++ },
		"sum":       func(r *replica) { r.legacy = &legacySums{Records: 1} },
		"history":   func(r *replica) { r.history[0].TrainLoss += 1e-12 },
	} {
		r := fresh()
		if change(r); digest(r) == want {
			t.Errorf("the digest does not depend on the %s", name)
		}
	}
	r := fresh()
	if r.history[0].seconds = 3; digest(r) != want {
		t.Error("digest depends on the wall time")
	}
}
