package bench

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestPredictedTraffic: a prediction sends as many bytes, in as many messages, as a step of
// real trainers on a real ring.
func TestPredictedTraffic(t *testing.T) {
	tier.From(t, tier.CI)
	for _, n := range []network{mlp(), resnet20()} { // which also sums in the middle of a step
		n.batch = 4
		for workers := 2; workers <= 4; workers++ {
			if got, want := predicted(t, n, "int32", workers), count(t, n, workers, 0, 1); got != want {
				t.Errorf("%s, %d workers: %+v are predicted, %+v are sent", n.name, workers, got, want)
			}
		}
	}
}

// Packed sums take what their values need, so they cannot be predicted to the byte. The unit is a power of two, which keeps
// the typical block within half a bit of its aim. The longer network has chunks that travel in several segments.
func TestPredictedPackedTraffic(t *testing.T) {
	for _, units := range []int{64, 2048} {
		testPackedTraffic(t, units)
	}
}

func testPackedTraffic(t *testing.T, units int) {
	var m model
	m.add("dense", fields{"units": units})
	m.add("batch_norm", nil)
	m.add("tanh", nil)
	m.add("dense", fields{"units": 10})
	n := newNetwork("dense", m, classified(nn.Value{Shape: []int{256}}, 10), 16)
	n.spec.Optimizer = nn.Node{Kind: "sgd", Fields: fields{"lr": 0}}
	for gradients, width := range map[string]float64{"int4": 4, "int8": 8} {
		for _, workers := range []int{2, 3, 4} {
			got, want := predicted(t, n, gradients, workers), count(t, n.exchanging(gradients, 0), workers, 10, 8)
			off := width * (float64(got.bytes)/float64(want.bytes) - 1)
			if math.Abs(off) > 0.5 || got.messages != want.messages {
				t.Errorf("%d units, %s, %d workers: %+v are predicted, %+v are sent", units, gradients, workers, got, want)
			}
		}
	}
}

// The measured rank repeats one batch, so its gradient vanishes. Real ones do not.
func TestPackedTrafficDoesNotShrinkWithTheSteps(t *testing.T) {
	var m model
	m.add("dense", fields{"units": 256})
	m.add("relu", nil)
	m.add("dense", fields{"units": 10})
	n := newNetwork("dense", m, classified(nn.Value{Shape: []int{256}}, 10), 16)
	n.spec.Optimizer = nn.Node{Kind: "adam", Fields: fields{"lr": 0.01}}
	if early, late := predictedAfter(t, n, "int4", 2, 2), predictedAfter(t, n, "int4", 2, 8); early != late {
		t.Errorf("%+v become %+v", early, late)
	}
}

// traffic is what a worker sends in a step.
type traffic struct{ bytes, messages int }

func predicted(t *testing.T, n network, gradients string, workers int) traffic {
	t.Helper()
	return predictedAfter(t, n, gradients, workers, 1)
}

func predictedAfter(t *testing.T, n network, gradients string, workers, runs int) traffic {
	t.Helper()
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	w, err := PredictOptions{Arithmetic: "exact", Gradients: gradients, Lanes: workers}.newWork(eng, n, workers)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.measure(runs); err != nil {
		t.Fatal(err)
	}
	got, err := ringModel{Workers: workers}.Predict(w.operations, 0)
	if err != nil {
		t.Fatal(err)
	}
	return traffic{int(got.Sent), got.Messages}
}

func TestGrouped(t *testing.T) {
	// Three buckets with an exchange after the first, and the statistics. The last bucket is packed.
	work := []ringOperation{{After: 1, Numbers: 100}, {Numbers: 7, Wait: true}, {After: 2, Numbers: 200}, {Numbers: 50, Packed: []float64{30, 20}}, {Numbers: 3, Wait: true}}
	want := []ringOperation{{After: 1}, {Numbers: 7, Wait: true}, {After: 2, Numbers: 300}, {}, {Numbers: 53, Wait: true, Packed: []float64{42, 32}}}
	if got := grouped(work, overlap.Grouping{false, true, false, true}); !cmp.Equal(got, want) {
		t.Errorf("operations %v, want %v", got, want)
	}
}

// count lets real workers take some steps after a warm-up, and returns the mean of what rank 0 sends in them.
func count(t *testing.T, n network, workers, warmUp, steps int) traffic {
	t.Helper()
	var sent traffic
	links, done := linktest.Ring(workers), make(chan error)
	links[0].Fault = func(h ringlink.Header) error {
		sent.bytes += int(h.Bytes)
		sent.messages++
		return nil
	}
	for rank, link := range links {
		go func() {
			done <- trainRank(t.Context(), n, rank, workers, link, func(step int) bool {
				if rank == 0 && step == warmUp {
					sent = traffic{}
				}
				return step < warmUp+steps
			})
		}()
	}
	var errs []error
	for range links {
		errs = append(errs, <-done)
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return traffic{sent.bytes / steps, sent.messages / steps}
}

// trainRank trains as one worker with one lane, while more returns true.
func trainRank(ctx context.Context, n network, rank, workers int, link ringlink.Link, more func(step int) bool) error {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return err
	}
	defer eng.Close()
	trainer, _, err := newTrainer(eng, n, true, workers, 1)
	if err != nil {
		return err
	}
	b := randomBatch(n.in, n.batch, 1)
	if err := trainer.Gradient(b, nil); err != nil { // the probe, which sends less than a step
		return err
	}
	if _, err := trainer.Commit(); err != nil {
		return err
	}
	ring, err := allreduce.New(rank, workers, link, allreduce.Options{})
	if err != nil {
		return err
	}
	for b.Lanes[0] = rank; err == nil && more(b.Step); b.Step++ {
		// A pipeline that is kept would try other groupings of the buckets.
		p := overlap.New(ctx, ring, trainer, timeline.New(), func(err error) error { return err })
		trainer.ShareWith(p.Share)
		if err = errors.Join(p.Begin(overlap.Plain), trainer.Gradient(b, p.Ready), p.Wait()); err == nil {
			_, err = trainer.Commit()
		}
		p.Close()
	}
	return err
}
