package worker

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &watchdog{reporter: &reporter{}, timeout: func() time.Duration { return time.Minute }, outbox: session.NewOutbox(), log: zap.NewNop()}
		var diskHangs atomic.Bool
		w.disk = func() error {
			if diskHangs.Load() {
				return errors.New("the disk hangs")
			}
			return nil
		}
		work := &w.reporter.work
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = w.run(ctx) }()
		after := func(d time.Duration, hung bool, when string) {
			t.Helper()
			if time.Sleep(d); w.hung.Load() != hung {
				t.Fatalf("%s: hung is %t after %s", when, !hung, d)
			}
		}
		after(time.Hour, false, "idle")
		w.reporter.setJob("j", 1)
		work.resume()
		for range 100 {
			work.advance()
			after(50*time.Second, false, "advancing")
		}
		work.pause()
		after(time.Hour, false, "waiting for others")
		work.resume()
		end := work.allow(time.Hour)
		after(time.Hour, false, "syncing")
		end()
		after(70*time.Second, true, "standing still")
		if text := w.outbox.Next().GetNote().GetMessage(); !strings.Contains(text, "has not advanced for 1m0s") {
			t.Errorf("the job's log gets %q", text)
		}
		work.advance()
		after(110*time.Second, false, "after a false alarm")
		after(20*time.Second, true, "standing still twice as long")

		work.pause()
		after(5*time.Second, false, "released")
		w.reporter.setJob("next", 1)
		diskHangs.Store(true)
		for range 3 {
			work.advance()
			after(50*time.Second, false, "advancing without the disk")
		}
		after(20*time.Second, true, "idle with a hung disk")
		work.advance()
		after(5*time.Second, true, "while the disk still hangs")
		diskHangs.Store(false)
		after(5*time.Second, false, "after the disk has recovered")
		work.resume()
		work.allow(time.Hour)
		diskHangs.Store(true)
		after(2*time.Minute, true, "syncing to a hung disk")
	})
}

// Every rank reports that it works while a step lasts, and only then.
func TestLongStepsAreReported(t *testing.T) {
	for _, reportsProgress := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := &reporter{}
			p.setJob("j", 7)
			p.begin(&task{job: "j", span: span{Epochs: 1, StepsPerEpoch: 9, Steps: 9}}, 7, &replica{}, reportsProgress)
			p.take(false)
			p.beginStep(2)
			time.Sleep(time.Minute)
			for _, done := range []float64{0.3, 0.9, 0.5} {
				p.computed(done)
			}
			m := p.take(false)
			if m.GetJobId() != "j" || reportsProgress != (m.Cursor != nil) || reportsProgress && m.StepFraction != 0.75 {
				t.Errorf("speaks %t: within the second pass of a step: %v", reportsProgress, m)
			}
			if m := p.take(false); m != nil {
				t.Errorf("speaks %t: reports %v without progress", reportsProgress, m)
			}
			p.expect("next")
			for _, want := range []string{"next", "j", "next"} {
				if p.computed(0.6); p.take(false).GetJobId() != want {
					t.Errorf("speaks %t: no report for %s", reportsProgress, want)
				}
			}
			p.computed(1)
			p.step(position{Step: 1}, &nn.Outcome{Records: 6})
			if m := p.take(false); reportsProgress != (m != nil) || m.GetStepFraction() != 0 || reportsProgress && m.RecordsPerSecond != 0.1 {
				t.Errorf("speaks %t: after the step: %v", reportsProgress, m)
			}
		})
	}
}
