package timeline

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRecorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		r.Begin("a")
		time.Sleep(time.Second)
		r.Step(7)
		r.Enter(Forward)
		r.Work(1.5)
		time.Sleep(2 * time.Second)
		if was := r.Enter(Waiting); was != Forward {
			t.Errorf("left %s", was)
		}
		began := r.Now()
		time.Sleep(3 * time.Second)
		r.Summed(began, 100)
		r.Enter(Forward)
		r.Stepped(1, 5)
		time.Sleep(4 * time.Second)
		want := Totals{Steps: 1, Records: 5, Sent: 100, At: 10 * time.Second}
		want.Time[Idle], want.Time[Forward], want.Time[Waiting], want.Time[Ring] = time.Second, 6*time.Second, 3*time.Second, 3*time.Second
		if diff := cmp.Diff(want, r.Totals()); diff != "" {
			t.Errorf("totals (-want +got):\n%s", diff)
		}
		want.Time[Forward], want.At = 2*time.Second, 6*time.Second
		if diff := cmp.Diff(want, r.LastStep()); diff != "" {
			t.Errorf("totals at the last step (-want +got):\n%s", diff)
		}
		spans := []Span{{Forward, 7, time.Second, 2 * time.Second, 1.5}, {Waiting, 7, 3 * time.Second, 3 * time.Second, 0}, {Ring, 7, 3 * time.Second, 3 * time.Second, 0}}
		if diff := cmp.Diff(spans, r.Spans("a")); diff != "" {
			t.Errorf("spans (-want +got):\n%s", diff)
		}
		r.Begin("b")
		if len(r.Spans("a"))+len(r.Spans("b")) != 0 {
			t.Error("the spans of the first job are still there")
		}
	})
}

// A recorder keeps the last spans, and allocates nothing for new ones.
func TestKeepsTheLast(t *testing.T) {
	r := New()
	step := int64(0)
	add := func() {
		step++
		r.Step(step)
		r.Summed(r.Now()-time.Second, 0)
	}
	if n := testing.AllocsPerRun(2*kept, add); n != 0 {
		t.Errorf("a span allocates %v times", n)
	}
	spans := r.Spans("")
	if len(spans) != kept {
		t.Fatalf("%d spans, want %d", len(spans), kept)
	}
	for i, s := range spans {
		if want := step - kept + 1 + int64(i); s.Step != want {
			t.Fatalf("span %d is of step %d, want %d", i, s.Step, want)
		}
	}
}

func BenchmarkEnter(b *testing.B) {
	r := New()
	for b.Loop() {
		r.Enter(Forward)
		r.Enter(Backward)
	}
}
