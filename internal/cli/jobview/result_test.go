package jobview

import (
	"bytes"
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestResultOfTrain(t *testing.T) {
	loss := 0.25
	j := runningJob()
	j.State, j.WeightsSha256 = pb.JobState_JOB_STATE_SUCCEEDED, "abc"
	j.History = []*pb.EpochResult{
		{TrainLoss: 1, Seconds: 2, GlobalStep: 20},
		{
			Epoch: 1, TrainLoss: 0.5, TrainMetrics: map[string]float64{"accuracy": 0.8}, TestLoss: &loss,
			TestMetrics: map[string]float64{"accuracy": 0.9}, Seconds: 2, GlobalStep: 40,
		},
	}
	j.Cursor, j.RepeatedSteps = &pb.Cursor{Epoch: 2}, 3
	var out bytes.Buffer
	if err := display.JSONLine(&out, runner.NewResult(j, 2, 5*time.Second)); err != nil {
		t.Fatal(err)
	}
	want := `{"job":"digits-1","state":"succeeded","epochs":2,"steps":40,"repeated_steps":3,"split":"test","loss":0.25,"metrics":{"accuracy":0.9},` +
		`"train_loss":0.5,"train_metrics":{"accuracy":0.8},"records_per_second":500,"weights_sha256":"abc","wall_seconds":5,"workers":2}` + "\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestResultOfAFailureIsStillJSON(t *testing.T) {
	j := runningJob()
	j.State, j.Error = pb.JobState_JOB_STATE_FAILED, "gradient is not finite"
	j.History = []*pb.EpochResult{{TrainLoss: math.NaN(), GlobalStep: 20}}
	var out bytes.Buffer
	if err := display.JSONLine(&out, runner.NewResult(j, 2, time.Second)); err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || got["loss"] != nil || got["state"] != "failed" {
		t.Errorf("%s: %v", out.Bytes(), err)
	}
}

func TestViewsHaveNoNulls(t *testing.T) {
	for _, v := range []any{jobjson.JobOf(&pb.Job{}), jobjson.NodesOf(&pb.NodesResponse{})} {
		var out bytes.Buffer
		if err := display.JSONLine(&out, v); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(out.Bytes(), []byte("null")) {
			t.Errorf("%s has null, for which readers would have to check", out.Bytes())
		}
	}
}

// If a job restores its best parameters, the result is that of the best epoch, not of the last.
func TestResultOfTheBestEpoch(t *testing.T) {
	j := runningJob()
	j.State = pb.JobState_JOB_STATE_SUCCEEDED
	for i, loss := range []float64{0.5, 0.25, 0.75} {
		j.History = append(j.History, &pb.EpochResult{Epoch: int32(i), TestLoss: &loss, GlobalStep: int64(20 * (i + 1)), Kept: i < 2})
	}
	if r := runner.NewResult(j, 1, time.Second); r.Loss != 0.25 || r.Epochs != 3 || r.Steps != 60 {
		t.Errorf("%+v", r)
	}
}

// The summary is that of the restored epoch, which the last epoch's line does not show.
func TestSummaryNamesEachSplit(t *testing.T) {
	best, last, test := 0.25, 0.75, 0.5
	j := runningJob()
	j.State, j.WeightsSha256 = pb.JobState_JOB_STATE_SUCCEEDED, "abc"
	j.History = []*pb.EpochResult{
		{ValidationLoss: &best, ValidationMetrics: map[string]float64{"roc_auc": math.NaN()}, Kept: true},
		{Epoch: 1, ValidationLoss: &last},
	}
	for _, c := range []struct {
		test        *float64
		split, more string
	}{{nil, "validation", ""}, {&test, "test", "test loss 0.5000\n"}} {
		j.History[0].TestLoss = c.test
		var out bytes.Buffer
		want := "validation loss 0.2500\nvalidation roc_auc undefined\n" + c.more + "weights sha256:abc\n"
		if err := Conclude(j, &out, nil, nil); err != nil || out.String() != want {
			t.Errorf("%q, %v; want %q", &out, err, want)
		}
		if got := runner.NewResult(j, 1, time.Second).Split; got != c.split {
			t.Errorf("split %q, want %q", got, c.split)
		}
	}
}

// The naive forecast has the same metrics as the job, or its rmse if the job has none.
func TestNaiveForecastBesideMetrics(t *testing.T) {
	naive := map[string]float64{"rmse": 2, "mae": 1, "r2": 0.5}
	for want, measured := range map[string]map[string]float64{
		"last-value baseline mae 1.0000": {"mae": 3, "huber": 1}, "last-value baseline rmse 2.0000": nil,
	} {
		if diff := cmp.Diff([]string{want}, NaiveTexts(naive, measured)); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
	}
	naive["seasonal_rmse"] = 3
	if diff := cmp.Diff([]string{"last-value baseline rmse 2.0000", "last-season baseline rmse 3.0000"}, NaiveTexts(naive, nil)); diff != "" {
		t.Errorf("with a season (-want +got)\n%s", diff)
	}
	if got := NaiveTexts(nil, map[string]float64{"rmse": 3}); len(got) > 0 {
		t.Errorf("no series: %q", got)
	}
}

func TestSummaryMentionsOnlyFrequentRepeats(t *testing.T) {
	for _, c := range []struct {
		repeats, steps int64
		want           bool
	}{{1, 4, false}, {49, 1000, false}, {50, 1000, true}} {
		j := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, RepeatedSteps: c.repeats, Cursor: &pb.Cursor{Step: c.steps}}
		var out bytes.Buffer
		err := Conclude(j, &out, nil, nil)
		if err != nil || bytes.Contains(out.Bytes(), []byte("repeated steps")) != c.want {
			t.Errorf("%d repeats in %d steps: %q, %v", c.repeats, c.steps, &out, err)
		}
	}
}
