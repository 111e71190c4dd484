package worker

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
)

func TestReplicaTravels(t *testing.T) {
	job := &task{digest: "d"}
	r := &replica{learner: newToy(2, func(string) {})}
	r.start()
	r.commit()
	r.endEpoch(epochResult{GlobalStep: 1, TrainLoss: 0.1, TestLoss: exactFloat(math.NaN()), TestMetrics: []exactFloat{exactFloat(math.Inf(1))}}, span{Epochs: 9})
	r.commit()
	r.overflow(true)
	r.overflow(false)
	data := encoded(t, job, r)
	to := &replica{learner: newToy(2, func(string) {})}
	if err := receive(job, to, data); err != nil {
		t.Fatal(err)
	}
	if want := (position{1, 1, 2, edition.First}); to.at != want || !to.held || to.repeats != 1 {
		t.Errorf("position %v with %d repeats, want %v with 1", to.at, to.repeats, want)
	}
	a, _ := r.digest()
	if b, _ := to.digest(); a != b {
		t.Errorf("digests %x and %x, want the same", a, b)
	}

	// A refused state leaves the replica unchanged.
	before, _ := to.digest()
	for name, err := range map[string]error{
		"transfer of another job": receive(&task{digest: "e"}, to, data),
		"other job":               to.restore(&task{digest: "e"}, &checkpoint.State{Job: "d"}),
		"no record":               to.restore(job, &checkpoint.State{Job: "d"}),
		"bad step":                to.restore(job, &checkpoint.State{Job: "d", Cursor: checkpoint.Cursor{Step: 1 << 40}, Meta: map[string]string{metaReplica: "{}"}}),
	} {
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if after, _ := to.digest(); after != before || !to.held {
		t.Error("a refused state changed the replica")
	}

	// A state that is damaged or cut off has overwritten the replica, which then holds none.
	damaged := bytes.Clone(data)
	damaged[len(data)-64] ^= 1
	for name, bad := range map[string][]byte{"damaged": damaged, "cut off": data[:len(data)-64]} {
		if err := receive(job, to, bad); !errors.Is(err, checkpoint.ErrCorrupt) || to.held {
			t.Errorf("%s: error %v, held %v", name, err, to.held)
		}
		if err := receive(job, to, data); err != nil || !to.held {
			t.Fatalf("after %s: error %v, held %v", name, err, to.held)
		}
		if after, _ := to.digest(); after != before {
			t.Errorf("after %s: another state", name)
		}
	}
}

func encoded(t *testing.T, job *task, r *replica) []byte {
	t.Helper()
	state, err := r.view(job)
	if err != nil {
		t.Fatal(err)
	}
	var data bytes.Buffer
	if _, _, err := checkpoint.Encode(&data, state); err != nil {
		t.Fatal(err)
	}
	if size, err := state.Size(); err != nil || size != int64(data.Len()) {
		t.Errorf("size %d (%v), want %d", size, err, data.Len())
	}
	return data.Bytes()
}

func receive(job *task, to *replica, data []byte) error {
	state, err := to.decoder(job)(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return to.restore(job, state)
}

// An epoch that an earlier release began covers the steps of both, and the next one only its own.
func TestEpochOfAnEarlierRelease(t *testing.T) {
	job, l := &task{digest: "d"}, newToy(2, func(string) {})
	r := &replica{learner: l}
	err := r.restore(job, &checkpoint.State{Job: "d", Tensors: tensorsOf(l.Checkpoint()),
		Meta: map[string]string{metaReplica: `{"sums":{"records":3,"loss":"0x1.8p+02","metrics":["0x1.8p+01"]}}`}})
	if err != nil {
		t.Fatal(err)
	}
	check := func(want ...exactFloat) {
		t.Helper()
		loss, metrics := r.trainResult()
		if diff := cmp.Diff(want, append([]exactFloat{loss}, metrics...)); diff != "" {
			t.Errorf("loss and metrics (-want +got):\n%s", diff)
		}
	}
	check(2, 1)
	l.outcome(1, 6)
	check(3, 2.25)
	r.endEpoch(epochResult{}, span{Epochs: 9})
	l.outcome(2, 8)
	check(4, 4)
}

func TestSpan(t *testing.T) {
	s := span{Epochs: 3, StepsPerEpoch: 4, Steps: 10}
	for epoch, want := range []int{4, 4, 2, 0} {
		if got := s.stepsIn(epoch); got != want {
			t.Errorf("epoch %d has %d steps, want %d", epoch, got, want)
		}
	}
	for at, want := range map[position]int{{Epoch: 1, Step: 2}: 6, {Epoch: 2, Step: 2}: 10, {Epoch: 3}: 10} {
		if got := s.globalStep(at); got != want {
			t.Errorf("at %v: %d steps done, want %d", at, got, want)
		}
	}
	if s.over(position{Epoch: 2, Step: 2}) || !s.over(position{Epoch: 3}) {
		t.Error("the job must be over after the evaluation of the last epoch, not before")
	}
}

func TestLineage(t *testing.T) {
	if got := (position{3, 4, 5, edition.First}).lineage(edition.First); got != edition.First {
		t.Errorf("lineage of a state from this build: %d", got)
	}
	seen := map[int]position{edition.First: {}}
	for _, p := range []position{{}, {0, 1, 0, 0}, {1, 0, 0, 0}, {0, 0, 1, 0}, {0, 0, 0, edition.First + 1}, {0, 0, 0, 5<<16 | edition.First + 1}} {
		got := p.lineage(edition.First)
		if q, twice := seen[got]; twice || got < 0 || got > math.MaxInt32 {
			t.Errorf("%+v has the lineage %d, as %+v", p, got, q)
		}
		seen[got] = p
		if again := (position{9, 9, 9, got}).lineage(edition.First); again != got {
			t.Errorf("lineage %d becomes %d without another edition", got, again)
		}
	}
}

func TestPositionOrder(t *testing.T) {
	order := []position{{0, 0, 0, 9}, {0, 0, 1, 1}, {0, 0, 1, 2}, {0, 1, 0, 1}, {0, 9, 3, 1}, {1, 0, 0, 1}}
	for i, a := range order {
		for j, b := range order {
			if got := a.compare(b); (got < 0) != (i < j) || (got > 0) != (i > j) {
				t.Errorf("%v compared to %v: %d", a, b, got)
			}
		}
	}
	if got := (position{1, 2, 3, 4}).String(); !strings.Contains(got, "attempt 3") {
		t.Errorf("position reads %q", got)
	}
}

func TestAStateHasTheEditionOfItsJob(t *testing.T) {
	r := &replica{edition: edition.Newest + 1, learner: newToy(2, func(string) {})}
	r.start()
	if r.at.Edition != r.edition || r.at.lineage(r.edition) != r.edition {
		t.Errorf("a job of edition %d starts with a state of edition %d", r.edition, r.at.Edition)
	}
}
