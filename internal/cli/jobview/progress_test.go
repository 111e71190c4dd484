package jobview

import (
	"bytes"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func runningJob() *pb.Job {
	return &pb.Job{
		Id: "digits-1", Name: "digits", State: pb.JobState_JOB_STATE_RUNNING, Epochs: 10, StepsPerEpoch: 20, Records: 1000, Generation: 1,
		Members: []*pb.Member{{WorkerId: "w1", Lanes: []int32{0, 1}}, {WorkerId: "w2", Lanes: []int32{2}}},
	}
}

func pointAt(step int64, loss float64) *pb.StepPoint {
	return &pb.StepPoint{
		GlobalStep: step, Cursor: &pb.Cursor{Epoch: int32(step / 20), Step: step % 20}, Loss: loss,
		Metrics: map[string]float64{"accuracy": 0.5}, RecordsPerSecond: 12345.6,
	}
}

// scene returns the output for a whole job on a terminal of this width.
func scene(width int) string {
	var out bytes.Buffer
	now := time.Unix(1000, 0)
	p := &progress{out: &out, width: func() int { return width }, now: func() time.Time { return now }}
	loss := 0.2
	j := runningJob()
	queued := runningJob()
	queued.State, queued.Reason, queued.Generation = pb.JobState_JOB_STATE_QUEUED, "waiting: 1 of 2 workers alive", 0
	p.Update(queued, nil)
	p.Update(j, nil)
	now = now.Add(6 * time.Second)
	p.Update(j, []*pb.StepPoint{pointAt(9, 2), pointAt(10, 1.5)})
	now = now.Add(20 * time.Millisecond)
	p.Update(j, []*pb.StepPoint{pointAt(11, 1.4)}) // too soon to draw
	now = now.Add(10 * time.Second)
	j.History = []*pb.EpochResult{{
		TrainLoss: 1.2, TrainMetrics: map[string]float64{"accuracy": 0.61}, TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": 0.9}, Seconds: 1.25,
	}}
	p.Update(j, []*pb.StepPoint{pointAt(30, 0.00012)})
	now = now.Add(10 * time.Second)
	p.Update(j, []*pb.StepPoint{pointAt(50, math.Inf(1))})
	j.Generation, j.Members = 2, j.Members[:1]
	p.Update(j, nil)
	j.State, j.Reason = pb.JobState_JOB_STATE_SUCCEEDED, "succeeded"
	p.Update(j, nil)
	p.Close()
	return out.String()
}

func TestPlainLines(t *testing.T) {
	want := `digits-1  queued  waiting: 1 of 2 workers alive
digits-1  running  on 2 workers: w1, w2
epoch 1/10    5%  train loss 1.5000  accuracy 0.5000  12,345 records/s
epoch  1/10  train: loss 1.2000  accuracy 0.6100  test: loss 0.2000  accuracy 0.9000  1.2 s
epoch 3/10   25%  train loss +Inf  accuracy 0.5000  12,345 records/s  ETA 1m15s
digits-1  running  on 1 worker: w1
digits-1  succeeded
`
	if diff := cmp.Diff(want, scene(0)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestLongEpochLineBreaksBetweenMetrics(t *testing.T) {
	var out strings.Builder
	p := &progress{out: &out, width: func() int { return 80 }}
	metrics := map[string]float64{"accuracy": 0.75, "roc_auc": 0.875}
	p.epoch(&pb.EpochResult{TrainLoss: 1, ValidationLoss: new(0.5), ValidationMetrics: metrics, Kept: true}, 9)

	want := "epoch 1/9  train: loss 1.0000  validation: loss 0.5000  accuracy 0.7500\n    roc_auc 0.8750  best\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

func TestUndefinedMetricInEpochLine(t *testing.T) {
	got := EpochLine(&pb.EpochResult{TrainLoss: 1, TrainMetrics: map[string]float64{"roc_auc": math.NaN()}}, 1, 0)
	if want := "epoch 1/1  train: loss 1.0000  roc_auc undefined"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestBarIsRedrawnInPlace(t *testing.T) {
	got := scene(66)
	for _, line := range strings.Split(strings.ReplaceAll(got, "\x1b[K", ""), "\n") {
		for _, bar := range strings.Split(line, "\r") {
			if len(bar) >= 66 && strings.HasPrefix(bar, "[") {
				t.Errorf("a bar of %d columns wraps on a terminal of 66: %q", len(bar), bar)
			}
		}
	}
	if !strings.Contains(got, "\r[##........]  epoch 3/10  train loss +Inf  test 0.2000  ETA 1m15s\x1b[K") {
		t.Errorf("no bar in %q", got)
	}
	if !strings.HasSuffix(got, "\r\x1b[Kdigits-1  succeeded\n") && !strings.HasSuffix(got, "\ndigits-1  succeeded\n") {
		t.Errorf("the bar is not cleared before the last line: %q", got)
	}
}

// On a terminal of 80 columns no line wraps, and there is room for everything important.
func TestEightyColumns(t *testing.T) {
	got := scene(80)
	for _, want := range []string{
		"\r[####..............]  epoch 3/10   25%  train loss +Inf  test 0.2000  ETA 1m15s\x1b[K",
		"\repoch  1/10  train: loss 1.2000  accuracy 0.6100\n",
	} {
		if !strings.Contains(strings.ReplaceAll(got, "\r\x1b[K", "\r"), want) {
			t.Errorf("no %q in\n%q", want, got)
		}
	}
	for _, line := range strings.FieldsFunc(strings.ReplaceAll(got, "\x1b[K", ""), func(r rune) bool { return r == '\r' || r == '\n' }) {
		if len(line) >= 80 {
			t.Errorf("%d columns: %q", len(line), line)
		}
	}
}

// The first epoch of a frozen model fills the feature cache, so it says nothing about the later ones.
func TestTimeLeftWithAFeatureCache(t *testing.T) {
	var out bytes.Buffer
	now := time.Unix(1000, 0)
	p := &progress{out: &out, width: func() int { return 0 }, now: func() time.Time { return now }}
	j := runningJob()
	j.SpecYaml = []byte("name: digits\ndata: {format: images, train: images}\nmodel: {pretrained: base, mode: frozen}\nepochs: 10\n")
	p.Update(j, nil)
	for _, c := range []struct {
		seconds time.Duration
		step    int64
		want    string
	}{{10, 1, "records/s"}, {90, 10, "  epoch ETA 1m40s"}, {110, 30, "records/s"}, {10, 40, "  ETA 2m40s"}} {
		now = now.Add(c.seconds * time.Second)
		p.Update(j, []*pb.StepPoint{pointAt(c.step, 1)})
		if !strings.HasSuffix(out.String(), c.want+"\n") {
			t.Fatalf("step %d: want a line that ends in %q:\n%s", c.step, c.want, &out)
		}
	}
}

func TestProgressWithinLongSteps(t *testing.T) {
	var out bytes.Buffer
	now := time.Unix(1000, 0)
	p := &progress{out: &out, width: func() int { return 0 }, now: func() time.Time { return now }}
	j := runningJob()
	j.Epochs, j.StepsPerEpoch = 1, 10
	p.Update(j, nil)
	out.Reset()
	for _, c := range []struct { // a minute apart, with steps of ten minutes
		step     int64
		fraction float64
		points   []*pb.StepPoint
	}{
		{0, 0.7, nil},
		{0, 0.8, nil},
		{0, 0.9, nil},
		{1, 0, []*pb.StepPoint{{GlobalStep: 1, Loss: 2}}},
		{1, 0.1, []*pb.StepPoint{{GlobalStep: 1, Loss: 2, RecordsPerSecond: 0.0033}}},
	} {
		now = now.Add(time.Minute)
		j.Cursor, j.StepFraction = &pb.Cursor{Step: c.step}, c.fraction
		p.Update(j, c.points)
	}
	want := `epoch 1/1    7%  step 1/10
epoch 1/1    8%  step 1/10  ETA 1h32m0s
epoch 1/1    9%  step 1/10  ETA 1h31m0s
epoch 1/1   10%  step 2/10  train loss 2.0000  ETA 1h30m0s
epoch 1/1   11%  step 2/10  train loss 2.0000  0.0033 records/s  ETA 1h29m0s
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestJobsShowProgressWithinAStep(t *testing.T) {
	j := runningJob()
	j.Epochs, j.StepsPerEpoch, j.Cursor, j.StepFraction = 1, 10, &pb.Cursor{Step: 3}, 0.5
	if got, want := EpochsDone(j)+"; "+ProgressText(j), "0/1 (35%); epoch 1 of 1, step 3 of 10 and 50% of the next"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if j.RecordsPerSecond = 0.02; !strings.HasSuffix(ProgressText(j), ", 0.02 records/s") {
		t.Errorf("no throughput in %q", ProgressText(j))
	}
}

func TestLowThroughputHasDecimals(t *testing.T) {
	for rate, want := range map[float64]string{0: "-", 0.0042: "0.0042", 0.04: "0.04", 1.126: "1.13", 10.5: "10", 12345.6: "12,345"} {
		if got := display.Throughput(rate); got != want {
			t.Errorf("%v records/s are shown as %q, want %q", rate, got, want)
		}
	}
}

func TestProgressOfAJobThatStoppedEarly(t *testing.T) {
	j := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, Epochs: 60, Cursor: &pb.Cursor{Epoch: 60}, History: []*pb.EpochResult{{Epoch: 0}, {Epoch: 1}}}
	if got := ProgressText(j); got != "2 of 60 epochs" {
		t.Error(got)
	}
	if got := jobjson.JobOf(j).Epoch; got != 2 {
		t.Errorf("lists of runs show %d epochs", got)
	}
}
