package runscmd

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Every result names its split, and a narrow terminal loses nothing.
func TestRunsFitTheTerminal(t *testing.T) {
	now := time.Now()
	all := []runs.Summary{
		{ID: "product-20261225-183301-2", State: "succeeded", Epoch: 54, Epochs: 54, UpdatedAt: now, Trial: &runs.Trial{Number: 2, Best: true},
			Overrides: map[string]string{"optimizer.adam.lr": "0.1"},
			Results:   runs.Results{"validation": {"loss": 0.25, "auc": jobjson.Number(math.NaN())}, "test": {"loss": 0.5, "auc": 0.75}, "training": {"loss": 0.125}}},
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
		if err := printRuns(&out, all, width, now); err != nil || display.Widest(strings.Split(out.String(), "\n")) > width {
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
		if lines := comparisonLines(rows, width); display.Widest(lines) > width {
			t.Errorf("width %d: %q", width, lines)
		}
	}
}

// Only paths may be wider than the terminal, because they are there to be copied.
func TestRunFitsTheTerminal(t *testing.T) {
	e := jobjson.EpochOf(&pb.EpochResult{TrainMetrics: map[string]float64{"accuracy": 1, "f1": 1, "precision": 1, "recall": 1, "roc_auc": 1}})
	r := &runs.Run{ID: "a", File: strings.Repeat("/folder", 20), Result: &e, Settings: strings.Fields(strings.Repeat("optimizer.adam.lr=0.1 ", 5))}
	r.Job.History = []jobjson.Epoch{e}
	lines := runLines(r, source{Store: runs.Store{Dir: "runs"}}, 80)
	for _, line := range lines {
		if len(line) > 80 && line != "job file  "+r.File {
			t.Errorf("%d columns: %q", len(line), line)
		}
	}
	if text := strings.Join(lines, "\n"); !strings.Contains(text, r.File) || strings.Count(text, "roc_auc 1.0000") != 2 {
		t.Errorf("the path or a metric is missing:\n%s", text)
	}
}
