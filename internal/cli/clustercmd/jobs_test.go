package clustercmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A job that does not run has no workers, even if its last members are known.
func TestWorkersOfJobs(t *testing.T) {
	for state, want := range map[pb.JobState]string{
		pb.JobState_JOB_STATE_RUNNING: "1 of 1-8", pb.JobState_JOB_STATE_CANCELLED: "0 of 1-8", pb.JobState_JOB_STATE_SUCCEEDED: "0 of 1-8",
	} {
		j := &pb.Job{Id: "a-1", State: state, WorkersMin: 1, WorkersMax: 8, Members: []*pb.Member{{WorkerId: "w1", Address: "here"}}}
		var list, one strings.Builder
		if err := listJobs(&list, []*pb.Job{j}, nil, false); err != nil {
			t.Fatal(err)
		}
		if err := showJob(&one, j, false); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(list.String(), want) || strings.Contains(one.String(), "w1 at here") != (want[0] == '1') {
			t.Errorf("%s:\n%s%s", state, list.String(), one.String())
		}
		if n := len(jobjson.JobOf(j).Members); (n == 1) != (want[0] == '1') {
			t.Errorf("%s: %d members as JSON", state, n)
		}
	}
}

// Operators see a coordinator that answers but cannot follow the others, and `cluster ready` waits for it.
func TestCoordinatorBehind(t *testing.T) {
	nodes := &pb.NodesResponse{Coordinators: []*pb.Coordinator{{Id: "c1", Alive: true, Version: "1.2"}, {Id: "c2", Alive: true, Trouble: "it has edition 1"}}}
	var list strings.Builder
	if err := listNodes(&list, nodes); err != nil {
		t.Fatal(err)
	}
	if got := list.String(); !strings.Contains(got, "behind") || !strings.Contains(got, "1.2") || !strings.Contains(got, "c2 cannot take part in the quorum: it has edition 1") {
		t.Errorf("lockstep nodes says:\n%s", got)
	}
	if got := notReadyReason(nodes, 0); got != "coordinator c2 cannot take part in the quorum: it has edition 1" {
		t.Errorf("lockstep cluster ready waits for %q", got)
	}
}

func TestListLimits(t *testing.T) {
	users := []*pb.UserLimit{{Workers: new(int32(8)), Priority: new(int32(0))}, {User: "anna", Priority: new(int32(5)), Jobs: new(int32(9)), JobsNow: 2, WorkersNow: 5}, {User: "ben", JobsNow: 1, WorkersNow: 1}}
	for only, want := range map[string]string{
		"":     "USER          WORKERS  JOBS    PRIORITY\n(all others)  up to 8  -       up to 0\nanna          5 of 8   2 of 9  up to 5\nben           1 of 8   1       up to 0\n",
		"anna": "USER  WORKERS  JOBS    PRIORITY\nanna  5 of 8   2 of 9  up to 5\n",
		"carl": "USER  WORKERS  JOBS  PRIORITY\ncarl  0 of 8   0     up to 0\n",
	} {
		var out strings.Builder
		if err := listLimits(&out, users, only); err != nil || out.String() != want {
			t.Errorf("%q: %v, got\n%swant\n%s", only, err, &out, want)
		}
	}
	for name, want := range map[string]string{"anna": "", "": "", "ana": `did you mean "anna"`, "ben": "ben has no individual limits"} {
		if err := checkHasLimits(users, name); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("remove the limits of %q: %v, want %q", name, err, want)
		}
	}
}

// A job that stopped early shows its epochs, the figures on the test data and what --set changed.
func TestListJobs(t *testing.T) {
	loss := 0.25
	j := &pb.Job{Id: "churn-2", Owner: "anna", State: pb.JobState_JOB_STATE_SUCCEEDED, Epochs: 200, Cursor: &pb.Cursor{Epoch: 200}, Settings: []string{"optimizer.adam.lr=0.0005"},
		History: []*pb.EpochResult{{TrainLoss: 9, TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": 0.875}, Kept: true}, {Epoch: 1, TrainLoss: 8}}}
	var out strings.Builder
	if err := listJobs(&out, []*pb.Job{j}, nil, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"2/200", "test loss 0.2500  accuracy 0.8750", "optimizer.adam.lr=0.0005", "OWNER", "anna"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s\nlacks %q", &out, want)
		}
	}
}

func TestLimitValues(t *testing.T) {
	for text, want := range map[string]int32{"0": 0, "16": 16, "none": -1} {
		var limit *int32
		if err := (limitFlag{&limit}).Set(text); err != nil || *limit != want {
			t.Errorf("%s gives %v, %v", text, limit, err)
		}
	}
}

func TestAnOrdinaryStartIsNoReason(t *testing.T) {
	const unusual = "ready: 2 free, 2 needed, without w3 for 30s"
	for reason, want := range map[string]string{"ready: 2 free, 2 needed": "-", unusual: unusual} {
		if got := reasonOf(&pb.Job{State: pb.JobState_JOB_STATE_RUNNING, Reason: reason}); got != want {
			t.Errorf("%q: %q", reason, got)
		}
	}
}

func TestShowJobNamesBothBaselines(t *testing.T) {
	var out strings.Builder
	err := showJob(&out, &pb.Job{Naive: map[string]float64{"rmse": 2, "seasonal_rmse": 3}}, false)
	for _, want := range []string{"last-value baseline rmse 2.0000", "last-season baseline rmse 3.0000"} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("error %v, output:\n%s\nwant %q", err, &out, want)
		}
	}
}

func TestShowJobSummarizesEpochs(t *testing.T) {
	epochNumber := regexp.MustCompile(`(?m)^epoch +(\d+)/`)
	for _, c := range []struct {
		name         string
		epochs, kept int32 // kept counts from 1, and is 0 for a job without early stopping.
		all          bool
		want, hint   string
	}{
		{name: "no epochs"},
		{name: "short", epochs: 6, want: "1 2 3 4 5 6"},
		{name: "long", epochs: 100, want: "1 98 99 100", hint: "96 other epochs\n"},
		{name: "stopped early", epochs: 100, kept: 40, want: "1 40 98 99 100", hint: "95 other epochs\n"},
		{name: "--all", epochs: 8, all: true, want: "1 2 3 4 5 6 7 8"},
	} {
		j := &pb.Job{Epochs: 100}
		for epoch := range c.epochs {
			j.History = append(j.History, &pb.EpochResult{Epoch: epoch, Kept: epoch < c.kept})
		}
		var out strings.Builder
		if err := showJob(&out, j, c.all); err != nil {
			t.Fatal(err)
		}

		var shown []string
		for _, match := range epochNumber.FindAllStringSubmatch(out.String(), -1) {
			shown = append(shown, match[1])
		}
		if got := strings.Join(shown, " "); got != c.want {
			t.Errorf("%s: got the epochs %q, want %q", c.name, got, c.want)
		}
		if _, hint, _ := strings.Cut(out.String(), "--all also shows "); hint != c.hint {
			t.Errorf("%s: got the hint %q, want %q", c.name, hint, c.hint)
		}
	}
}
