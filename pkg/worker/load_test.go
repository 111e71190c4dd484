package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The load is that of whole steps, whenever it is asked for, and ends with the training.
func TestLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &load{times: timeline.New()}
		check := func(when string, want *pb.Load) {
			t.Helper()
			got := l.take()
			got.MemoryBytes = 0
			if diff := cmp.Diff(want.String(), got.String()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}
		step := func(data, forward time.Duration) {
			l.times.Enter(timeline.Data)
			time.Sleep(data)
			l.times.Enter(timeline.Forward)
			began := l.times.Now()
			time.Sleep(forward)
			l.times.Summed(began, 500)
			l.times.Stepped(1, 20)
		}
		check("idle", &pb.Load{})
		step(time.Second, 4*time.Second)
		first := &pb.Load{RecordsPerSecond: 4, StepSeconds: map[string]float64{"data": 1, "forward": 4, "ring": 4}, RingBytesPerSecond: 125}
		check("after a step", first)
		l.times.Enter(timeline.Data)
		time.Sleep(9 * time.Second)
		check("during a long step", first)
		step(0, time.Second)
		check("after it", &pb.Load{RecordsPerSecond: 2, StepSeconds: map[string]float64{"data": 9, "forward": 1, "ring": 1}, RingBytesPerSecond: 500})
		l.times.Enter(timeline.Idle)
		check("at the end", &pb.Load{})
	})
}
