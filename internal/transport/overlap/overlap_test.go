package overlap

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

var errGone = errors.New("gone")

// ringLog is a ring of one rank that records the kinds of sums. Each takes a second, under fake time.
type ringLog struct {
	sums []string
	fail int // the sum that fails, counted from 1
	near bool
}

func (r *ringLog) Near() bool { return r.near }
func (r *ringLog) Rank() int  { return 0 }
func (r *ringLog) Size() int  { return 1 }

func (r *ringLog) sum(kind string) error {
	time.Sleep(time.Second)
	r.sums = append(r.sums, kind)
	if len(r.sums) == r.fail {
		return errGone
	}
	return nil
}

// Sent counts 10 bytes for each sum.
func (r *ringLog) Sent() int64 { return int64(10 * len(r.sums)) }

func (r *ringLog) SumInt32(_ context.Context, v []int32) error { return r.sum("int") }

func (r *ringLog) SumFloat32(_ context.Context, v []float32) error { return r.sum("float") }

func (r *ringLog) SumPackedWith(context.Context, []int32, int, []int32) error { return r.sum("packed") }

func (r *ringLog) StartPacked(context.Context, []int32, int) error { return r.sum("start") }

func (r *ringLog) Gather(context.Context, [][]int32) error { return r.sum("gather") }

// plainLearner has an integer and a float bucket. Between them it computes for two seconds.
type plainLearner struct{ err error }

func (l *plainLearner) Buckets() []nn.Bucket {
	return []nn.Bucket{{Int: make([]int32, 2)}, {Float: make([]float32, 2)}}
}

func (l *plainLearner) Stats() []int32 { return make([]int32, 1) }

func (l *plainLearner) ShareWith(func([]int32) error) {}

func (l *plainLearner) CatchUp() {}

func (l *plainLearner) Gradient(_ *nn.Batch, ready func(int)) error {
	ready(0)
	if l.err != nil {
		return l.err
	}
	time.Sleep(2 * time.Second)
	ready(1)
	return nil
}

// step sums a gradient of the pipeline's learner.
func step(p *Pipeline) error {
	l := p.learner.(interface {
		ShareWith(func([]int32) error)
		Gradient(*nn.Batch, func(int)) error
	})
	l.ShareWith(p.Share)
	if err := errors.Join(p.Begin(Plain), l.Gradient(nil, p.Ready)); err != nil {
		return err
	}
	return p.Wait()
}

// The ring sums the first bucket while the learner computes the second, unless the ranks are near.
func TestSumsInOrder(t *testing.T) {
	for near, waits := range map[bool]time.Duration{false: 2 * time.Second, true: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r, times := &ringLog{near: near}, timeline.New()
			p := New(t.Context(), Timed(r, times, new(atomic.Int32)), &plainLearner{}, times, nil)
			for range 2 {
				if err := step(p); err != nil {
					t.Fatal(err)
				}
			}
			p.Close()
			if want := []string{"int", "float", "int", "int", "float", "int"}; !slices.Equal(r.sums, want) {
				t.Errorf("near %v: sums %v, want %v", near, r.sums, want)
			}
			if all := times.Totals(); all.Time[timeline.Ring] != 6*time.Second || all.Time[timeline.Waiting] != 2*waits || all.Sent != 6*10 {
				t.Errorf("near %v: recorded %+v, want to wait for %s in each step", near, all, waits)
			}
		})
	}
}

// A packed sum stays in flight until the next one, unless exchanges would have to wait for it.
func TestPackedSumsInFlight(t *testing.T) {
	for exchanges, want := range map[bool][]string{
		false: {"start", "start", "int"},
		true:  {"start", "int", "packed", "int", "int"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, l := &ringLog{}, &counter{buckets: flat(2, 64), stats: make([]int32, 1), exchanges: exchanges}
			l.buckets[0].Bits, l.buckets[1].Bits = 4, 4
			p := New(t.Context(), r, l, timeline.New(), nil)
			defer p.Close()
			if err := step(p); err != nil || !slices.Equal(r.sums, want) {
				t.Errorf("exchanges %v: sums %v, want %v: %v", exchanges, r.sums, want, err)
			}
		})
	}
}

// The parts of a round of local steps take one operation of the ring, from the first round on.
func TestSumAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, l := &ringLog{}, &counter{buckets: append(flat(1, 70), flat(1, 5)...), stats: make([]int32, 1)}
		l.buckets[0].Bits = 4
		p := New(t.Context(), r, l, timeline.New(), nil)
		defer p.Close()
		p.SumAtOnce()
		if err := step(p); err != nil || !slices.Equal(r.sums, []string{"packed"}) || !p.Settled() {
			t.Errorf("sums %v, want one packed sum: %v", r.sums, err)
		}
	})
}

// exchanger begins a step with an exchange, for which it has postponed some work.
type exchanger struct {
	plainLearner
	work  time.Duration
	share func([]int32) error
}

func (l *exchanger) ShareWith(sum func([]int32) error) { l.share = sum }

func (l *exchanger) CatchUp() { time.Sleep(l.work) }

func (l *exchanger) Gradient(b *nn.Batch, ready func(int)) error {
	return errors.Join(l.share(make([]int32, 1)), l.plainLearner.Gradient(b, ready))
}

func TestPostponedWorkHidesAnExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		times := timeline.New()
		p := New(t.Context(), &ringLog{}, &exchanger{work: 750 * time.Millisecond}, times, nil)
		defer p.Close()
		if err := step(p); err != nil {
			t.Fatal(err)
		}
		if all := times.Totals(); all.At != 5*time.Second || all.Time[timeline.Waiting] != 2250*time.Millisecond {
			t.Errorf("waited %s of %s, want 2.25s of 5s", all.Time[timeline.Waiting], all.At)
		}
	})
}

// The cancellation comes after the exchange has succeeded, but before the learner asks for its
// result. The next wait must still end.
func TestCancelledWithAnUnreadResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		p := New(ctx, &ringLog{}, &exchanger{work: 3 * time.Second}, timeline.New(), nil)
		defer p.Close()
		if err := step(p); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

func TestFailures(t *testing.T) {
	synctest.Test(t, testFailures)
}

func testFailures(t *testing.T) {
	errWrapped := errors.New("the ring broke")
	wrap := func(err error) error { return errors.Join(errWrapped, err) }
	for at := 1; at <= 3; at++ {
		r := &ringLog{fail: at, near: at == 2}
		p := New(t.Context(), r, &plainLearner{}, timeline.New(), wrap)
		err := step(p)
		p.Close()
		if !errors.Is(err, errWrapped) || !errors.Is(err, errGone) {
			t.Errorf("failure of sum %d: %v, want %v with its cause", at, err, errWrapped)
		}
		if len(r.sums) != at {
			t.Errorf("failure of sum %d: %d sums were started, want none after it", at, len(r.sums))
		}
	}
	// If the learner fails, the pipeline is in the middle of a step and must still close.
	l := &plainLearner{err: errors.New("not finite")}
	p := New(t.Context(), &ringLog{}, l, timeline.New(), wrap)
	if err := step(p); !errors.Is(err, l.err) || errors.Is(err, errWrapped) {
		t.Errorf("error %v, want the learner's", err)
	}
	p.Close()
	// A cancelled pipeline returns an error instead of waiting for ever.
	ctx, cancel := context.WithCancelCause(t.Context())
	p = New(ctx, &ringLog{}, &plainLearner{}, timeline.New(), wrap)
	errOver := errors.New("over")
	cancel(errOver)
	<-p.ended
	if err := step(p); !errors.Is(err, errOver) {
		t.Errorf("error %v, want %v", err, errOver)
	}
}
