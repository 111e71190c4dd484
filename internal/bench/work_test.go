package bench

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/internal/bench/costmodel"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/allreduce/linktest"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestPredictedTraffic: a prediction sends as many bytes, in as many messages, as a step of
// real trainers on a real ring. Quantized sums take what their values need: see the tests of Scale.
func TestPredictedTraffic(t *testing.T) {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	for _, n := range []network{mlp(), resnet20()} { // which also sums in the middle of a step
		n.batch = 4
		for workers := 2; workers <= 4; workers++ {
			w, err := PredictOptions{Arithmetic: "exact", Lanes: workers}.newWork(eng, n, workers)
			if err != nil {
				t.Fatal(err)
			}
			work, _, err := w.measure(1)
			if err != nil {
				t.Fatal(err)
			}
			got, err := costmodel.Network{Workers: workers}.Predict(work, 0)
			if err != nil {
				t.Fatal(err)
			}
			if bytes, messages := count(t, n, workers); got.Sent != bytes || got.Messages != messages {
				t.Errorf("%s, %d workers: %d bytes in %d messages are predicted, %d in %d are sent",
					n.name, workers, got.Sent, got.Messages, bytes, messages)
			}
		}
	}
}

func TestGrouped(t *testing.T) {
	// Three buckets with an exchange after the first, and the statistics.
	work := []costmodel.Operation{{After: 1, Numbers: 100}, {Numbers: 7, Wait: true}, {After: 2, Numbers: 200}, {Numbers: 50}, {Numbers: 3, Wait: true}}
	want := []costmodel.Operation{{After: 1}, {Numbers: 7, Wait: true}, {After: 2, Numbers: 300}, {}, {Numbers: 53, Wait: true}}
	if got := grouped(work, overlap.Grouping{false, true, false, true}); !slices.Equal(got, want) {
		t.Errorf("operations %v, want %v", got, want)
	}
}

// count lets real workers take a step and returns what rank 0 sends.
func count(t *testing.T, n network, workers int) (bytes int64, messages int) {
	t.Helper()
	links, done := linktest.Ring(workers), make(chan error)
	links[0].Fault = func(h allreduce.Header) error {
		bytes += int64(h.Bytes)
		messages++
		return nil
	}
	for rank, link := range links {
		go func() { done <- oneStep(t.Context(), n, rank, workers, link) }()
	}
	var errs []error
	for range links {
		errs = append(errs, <-done)
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return bytes, messages
}

// oneStep computes and sums the gradient of one worker with one lane.
func oneStep(ctx context.Context, n network, rank, workers int, link allreduce.Link) error {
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
	p := overlap.New(ctx, ring, trainer, timeline.New(), func(err error) error { return err })
	defer p.Close()
	b.Lanes[0] = rank
	return p.Gradient(b)
}
