package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestReporter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := &task{job: "j", metrics: []string{"accuracy"}, span: span{Epochs: 2, StepsPerEpoch: 2, Steps: 4}}
		p := &reporter{}
		if p.take(true) != nil {
			t.Error("reports before there is a job")
		}
		p.begin(job, 7, &replica{}, true)
		for i := 1; i <= 2; i++ {
			time.Sleep(time.Second)
			p.step(position{Step: i}, &nn.Outcome{Records: 100, Loss: float64(i), LR: 0.5, Metrics: []float64{0.25}})
		}
		point := func(step int64, rate float64) *pb.StepPoint {
			return &pb.StepPoint{GlobalStep: step, Cursor: &pb.Cursor{Step: step}, Loss: float64(step), LearningRate: 0.5,
				RecordsPerSecond: rate, Metrics: map[string]float64{"accuracy": 0.25}}
		}
		want := &pb.Progress{JobId: "j", Generation: 7, Cursor: &pb.Cursor{Step: 2}, RecordsPerSecond: 100,
			Points: []*pb.StepPoint{point(1, 100), point(2, 100)}}
		if diff := cmp.Diff(want, p.take(false), protocmp.Transform()); diff != "" {
			t.Errorf("progress (-want +got):\n%s", diff)
		}
		if got := p.take(false); got != nil {
			t.Errorf("reported %v, want nothing new", got)
		}
		p.epoch(position{Epoch: 1}, []epochResult{{TrainLoss: 2}})
		if got := p.take(false); len(got.GetHistory()) != 1 || got.Cursor.Epoch != 1 || len(got.Points) != 0 {
			t.Errorf("after the epoch: %v", got)
		}
		p.epoch(position{Epoch: 2}, []epochResult{{TrainLoss: 2}, {Epoch: 1, TrainLoss: 1}})
		if got := p.take(false); len(got.GetHistory()) != 1 || got.History[0].Epoch != 1 {
			t.Errorf("after the second epoch: %v, want only that", got)
		}
		if got := p.take(true); len(got.GetHistory()) != 2 {
			t.Errorf("reported %v in a new session, want the history again", got)
		}
		p.end()
		if p.step(position{Epoch: 1, Step: 1}, &nn.Outcome{Records: 1, Loss: 1, LR: 1, Metrics: []float64{0}}); p.take(true) != nil {
			t.Error("reports after its generation ended")
		}
		if job, at, _ := p.held(); job != "j" || at != (position{Epoch: 1, Step: 1}) {
			t.Errorf("held %s at %v: must know the position even when it does not report", job, at)
		}
		p.forget()
		if job, _, _ := p.held(); job != "" {
			t.Errorf("held %s after the release", job)
		}
	})
}

// The clock of Windows may tick only once in many steps.
func TestRateWithACoarseClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &reporter{}
		p.begin(&task{job: "j", span: span{Epochs: 1, StepsPerEpoch: 100, Steps: 100}}, 1, &replica{}, true)

		for i := 1; i <= 100; i++ {
			if i%10 == 0 {
				time.Sleep(10 * time.Millisecond)
			}
			p.step(position{Step: i}, &nn.Outcome{Records: 8})
		}

		if got := p.take(false).GetRecordsPerSecond(); got != 8000 {
			t.Errorf("%v records/s, want 8000", got)
		}
	})
}

// draw adds the steps of a report to the curve of the job, as coordinators do: those of former
// generations do not count, nor those that are not newer than the last.
func (s *simulation) draw(m *pb.Progress) {
	for _, p := range m.GetPoints() {
		if n := len(s.curve); m.Generation == s.generation && (n == 0 || p.GlobalStep > s.curve[n-1]) {
			s.curve = append(s.curve, p.GlobalStep)
		}
	}
}

func TestReporterIsBounded(t *testing.T) {
	p := &reporter{}
	p.begin(&task{job: "j", metrics: []string{"a", "b"}, span: span{Epochs: 1, StepsPerEpoch: 1 << 20, Steps: 1 << 20}}, 1, &replica{}, true)
	metrics := []float64{1, 2}
	step := 0
	add := func() {
		step++
		p.step(position{Step: step}, &nn.Outcome{Records: 1, Metrics: metrics})
	}
	for range 2*reporterPoints + 5 {
		add()
	}
	if n := testing.AllocsPerRun(100, add); n != 0 {
		t.Errorf("a step allocates %v times", n)
	}
	got := p.take(false).Points
	if len(got) == 0 || len(got) > reporterPoints || got[len(got)-1].GlobalStep != int64(step) {
		t.Errorf("%d points kept, up to step %d of %d", len(got), got[len(got)-1].GlobalStep, step)
	}
	for i := range got[1:] {
		if got[i+1].GlobalStep != got[i].GlobalStep+1 || got[i].Metrics["b"] != 2 {
			t.Fatalf("points %v and %v: must be neighbours with their metrics", got[i], got[i+1])
		}
	}
}
