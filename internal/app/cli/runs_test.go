package cli

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestRuns(t *testing.T) {
	dir := t.TempDir()
	if out, err := typed(t, "runs", "--runs", dir); err != nil || !strings.Contains(out, "no runs in") {
		t.Errorf("without runs: %s, %v", out, err)
	}
	for i, rate := range []string{"0.1", "0.01"} {
		setting := "optimizer.sgd.lr=" + rate
		r, err := runs.Store{Dir: dir}.Begin(runs.Run{ID: fmt.Sprintf("digits-%d", i+1), Settings: []string{setting}})
		if err != nil {
			t.Fatal(err)
		}
		loss := 0.5 / float64(i+1)
		job := &pb.Job{Name: "digits", State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte("optimizer: {sgd: {lr: " + rate + "}}"),
			Epochs: 1, Cursor: &pb.Cursor{Epoch: 1}, History: []*pb.EpochResult{{TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": 0.75}}}}
		if err := r.Update(job, nil); err != nil {
			t.Fatal(err)
		}
		if err := r.Close(nil, ""); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{{"digits"}, {"digits-1", "digits"}, {"digits-1", "nope"}} {
		if out, err := typed(t, append([]string{"runs", "delete", "--runs", dir}, args...)...); err == nil || out != "" || strings.Contains(err.Error(), "open ") {
			t.Errorf("delete %v: %s, %v", args, out, err)
		}
	}
	for _, c := range []struct {
		command string
		want    []string
	}{
		{"runs", []string{"digits-2", "digits-1", "test loss 0.2500  accuracy 0.7500", "optimizer.sgd.lr=0.01"}},
		{"runs --json --limit 1", []string{`[{"id":"digits-2"`}},
		{"runs compare digits-1 digits-2", []string{"optimizer.sgd.lr  0.1 ", " 0.01\n", "test loss         0.5000    0.2500\ntest accuracy     0.7500    0.7500\n"}},
		{"runs --name spam", []string{"none of the 2 runs in", `contains "spam"`}},
		{"runs show digits-1", []string{filepath.Join(dir, "digits-1"), "optimizer: {sgd: {lr: 0.1}}", "epoch 1 "}},
		{"runs delete digits-1", []string{"digits-1 deleted"}},
	} {
		out, err := typed(t, append(strings.Fields(c.command), "--runs", dir)...)
		for _, want := range c.want {
			if err != nil || !strings.Contains(out, want) {
				t.Errorf("lockstep %s prints\n%s\nwithout %q, error %v", c.command, out, want, err)
			}
		}
	}
	if _, err := typed(t, "runs", "delete", "digits-1", "--runs", dir); err == nil || !strings.Contains(err.Error(), "did you mean \"digits-2\"?") {
		t.Errorf("a run that was deleted before: %v", err)
	}
	if _, err := typed(t, "runs", "show", "digits-1", "--runs", dir); err == nil || !strings.Contains(err.Error(), "did you mean \"digits-2\"?") {
		t.Errorf("a run that was deleted: %v", err)
	}
	if out, err := typed(t, "runs", "delete", "dig", "--runs", dir); err != nil || out != "digits-2 deleted\n" {
		t.Errorf("by the beginning of its name: %s, %v", out, err)
	}
}

// Every result names its split, and a narrow terminal loses nothing.
func TestRunsFitTheTerminal(t *testing.T) {
	now := time.Now()
	all := []runs.Summary{
		{ID: "product-20261225-183301-2", State: "succeeded", Epoch: 54, Epochs: 54, UpdatedAt: now, Trial: &runs.Trial{Number: 2, Best: true},
			Settings: map[string]string{"optimizer.adam.lr": "0.1"},
			Results:  runs.Results{"validation": {"loss": 0.25, "auc": jobjson.Number(math.NaN())}, "test": {"loss": 0.5, "auc": 0.75}, "training": {"loss": 0.125}}},
		{ID: "product-20261225-183301", State: "cancelled", Epoch: 2, Epochs: 54, UpdatedAt: now, Results: runs.Results{"validation": {"loss": 1}}},
	}
	for width, want := range map[int]string{
		0: `
RUN                        STATE      EPOCHS  AGE  TRIAL   VALIDATION                             TEST                          SETTINGS
product-20261225-183301-2  succeeded  54/54   0s   2 best  validation loss 0.2500  auc undefined  test loss 0.5000  auc 0.7500  optimizer.adam.lr=0.1
product-20261225-183301    cancelled  2/54    0s   -       validation loss 1.0000                 -                             -
`, 80: `
RUN                        STATE      EPOCHS  AGE  TRIAL
product-20261225-183301-2  succeeded  54/54   0s   2 best
  validation loss 0.2500  auc undefined
  test loss 0.5000  auc 0.7500
  optimizer.adam.lr=0.1
product-20261225-183301    cancelled  2/54    0s   -
  validation loss 1.0000
`} {
		var out strings.Builder
		err := printRuns(&out, all, width, now)
		if diff := cmp.Diff(want[1:], out.String()); diff != "" || err != nil {
			t.Errorf("width %d: %v\n%s", width, err, diff)
		}
	}
	for width := 10; width < 80; width++ {
		var out strings.Builder
		if err := printRuns(&out, all, width, now); err != nil || widest(strings.Split(out.String(), "\n")) > width {
			t.Errorf("width %d: %v\n%s", width, err, &out)
		}
	}
}

func TestComparisonFitsTheTerminal(t *testing.T) {
	rows := [][]string{
		{"", "product-20261225-183301", "product-20261225-183302", "product-20261225-183303"},
		{"optimizer.adam.lr", "0.1", "-", "0.3"},
		{"validation loss", "1.0000", "2.0000", "3.0000"},
	}
	want := `
                   product-20261225-183301  product-20261225-183302
optimizer.adam.lr  0.1                      -
validation loss    1.0000                   2.0000

                   product-20261225-183303
optimizer.adam.lr  0.3
validation loss    3.0000`
	if diff := cmp.Diff(want[1:], strings.Join(comparisonLines(rows, 80), "\n")); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if lines := comparisonLines(rows, 0); len(lines) != len(rows) {
		t.Errorf("in a pipe: %q", lines)
	}
	if lines := comparisonLines(rows[:1], 0); len(lines) != 1 || !strings.HasSuffix(lines[0], rows[0][3]) {
		t.Errorf("equal runs without results: %q", lines)
	}
	rows[1][2] = strings.Repeat("{dense: 8}, ", 20)
	for width := 10; width <= 80; width++ {
		if lines := comparisonLines(rows, width); widest(lines) > width {
			t.Errorf("width %d: %q", width, lines)
		}
	}
}

// Only paths may be wider than the terminal, because they are there to be copied.
func TestRunFitsTheTerminal(t *testing.T) {
	e := jobjson.EpochOf(&pb.EpochResult{TrainMetrics: map[string]float64{"accuracy": 1, "f1": 1, "precision": 1, "recall": 1, "roc_auc": 1}})
	r := &runs.Run{ID: "a", File: strings.Repeat("/folder", 20), Result: &e, Settings: strings.Fields(strings.Repeat("optimizer.adam.lr=0.1 ", 5))}
	r.Job.History = []jobjson.Epoch{e}
	lines := runLines(r, "runs", 80)
	for _, line := range lines {
		if len(line) > 80 && line != "job file  "+r.File {
			t.Errorf("%d columns: %q", len(line), line)
		}
	}
	if text := strings.Join(lines, "\n"); !strings.Contains(text, r.File) || strings.Count(text, "roc_auc 1.0000") != 2 {
		t.Errorf("the path or a metric is missing:\n%s", text)
	}
}
