package traincmd

import (
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/workflow/tuning"
)

// line formats the settings and the outcome of a finished trial.
func (t *tuneCommand) line(trial search.Trial) string {
	text := fmt.Sprintf("trial %d/%d  %s  ", trial.Number+1, t.Plan.Trials, strings.Join(trial.Settings, " "))
	if trial.Number == search.BaselineNumber {
		text = "baseline  "
	}
	switch {
	case trial.Error != "":
		first, _, _ := strings.Cut(trial.Error, "\n")
		return text + "failed: " + first
	case trial.Stopped > 0:
		return text + fmt.Sprintf("%s  stopped after epoch %d", t.resultText(&trial), trial.Stopped)
	case trial.Baseline && trial.Number != search.BaselineNumber:
		return text + t.resultText(&trial) + "  same job as the baseline"
	}
	return text + t.resultText(&trial)
}

// resultText formats a trial's objective, as in "validation loss 0.25".
func (t *tuneCommand) resultText(trial *search.Trial) string {
	return t.Objective.String() + " " + display.Number(float64(t.Objective.Signed(trial.Result)))
}

// print prints the result of a hyperparameter search. If the search failed, it returns the error instead.
func (t *tuneCommand) print(out io.Writer, r *tuning.Result, err error) error {
	switch {
	case err != nil:
		return err
	case r.Best == nil && t.asJSON: // With --detach there is no best trial yet, so print only the id of the search.
		return display.JSONLine(out, map[string]string{"search": r.Search})
	case r.Best == nil:
		_, err := fmt.Fprintln(out, r.Search)
		return err
	case t.asJSON:
		return display.JSONLine(out, t.view(r))
	}
	return t.printSummary(out, r)
}

// resultView is the output of `lockstep tune --json`. Its fields replace the fields of the same names in the result.
type resultView struct {
	*tuning.Result
	Best     trialView   `json:"best"`
	Baseline trialView   `json:"baseline"`
	Trials   []trialView `json:"trials"`
}

// trialView adds a trial's name and metric, as the text output shows them. The released fields cannot serve for that:
// "number" counts from 0 and is -1 for the baseline, and "result" and "results" negate a metric that is maximized.
type trialView struct {
	Name  string         `json:"name"` // "baseline", "trial 1", "trial 2", …
	Value jobjson.Number `json:"value"`
	search.Trial
}

func (t *tuneCommand) view(r *tuning.Result) resultView {
	viewOf := func(trial search.Trial) trialView {
		v := trialView{Name: trial.Name(), Value: t.Objective.Signed(trial.Result), Trial: trial}
		if trial.Number == search.BaselineNumber {
			v.Name = "baseline"
		}
		return v
	}
	v := resultView{Result: r, Best: viewOf(*r.Best), Baseline: viewOf(r.Baseline), Trials: []trialView{}}
	for _, trial := range r.Trials {
		v.Trials = append(v.Trials, viewOf(trial))
	}
	return v
}

// printSummary prints the result of a hyperparameter search in human-readable form.
func (t *tuneCommand) printSummary(out io.Writer, r *tuning.Result) error {
	fmt.Fprintln(out)
	if len(r.Trials) < t.Plan.Trials {
		fmt.Fprintf(out, "the search ended after %s: every combination has been tried\n", display.Plural(len(r.Trials), "trial"))
	}
	if r.Best.Number == search.BaselineNumber {
		fmt.Fprintf(out, "best: the baseline  %s\nno trial beat the job file as it is\n", t.resultText(r.Best))
	} else {
		fmt.Fprintf(out, "best: %s  %s  (trial %d)\n%s\n", display.OneLine(strings.Join(r.Best.Settings, " ")), t.resultText(r.Best), r.Best.Number+1, t.line(r.Baseline))
	}
	for _, line := range runner.NewValuesLines(r.NewValues) {
		fmt.Fprintln(out, display.OneLine(line))
	}
	if len(r.Importance) > 1 {
		fmt.Fprintln(out)
		rows := [][]string{{"HYPERPARAMETER", "IMPORTANCE", ""}}
		for _, i := range r.Importance {
			rows = append(rows, []string{i.Field, strings.Repeat("█", int(math.Round(30*i.Share))), fmt.Sprintf("%.0f %%", 100*i.Share)})
		}
		if err := display.Table(out, rows); err != nil {
			return err
		}
	}
	if r.Job != "" {
		fmt.Fprintf(out, "\n%s gives this result: lockstep train %s%s\n", t.Out, t.Out, t.rootFlag())
	}
	if t.Rate && t.attach == "" && len(r.Best.Settings) == 1 {
		// Name the optimizer too. A plan may have chosen it, and would choose another one for a job that sets only --lr.
		field, rate, _ := strings.Cut(r.Best.Settings[0], "=")
		fmt.Fprintf(out, "\nto train with this learning rate, use %s\n", remedy.Set(field, remedy.Verbatim(rate)))
	}
	if r.Search != "" {
		fmt.Fprintf(out, "the cluster has its model: lockstep download %s\n", r.Search)
	}
	return nil
}

// rootFlag returns the --data-root flag that is needed to train the job file that the search has written. It returns ""
// if no flag is needed, because the search had no --data-root and the new file is in the same folder as the original
// one.
func (t *tuneCommand) rootFlag() string {
	if t.File.Path == "" { // With --attach we have no job file, so we do not know where the data is on this machine.
		return " --data-root DIR"
	}
	if t.File.DataRoot == "" && filepath.Dir(t.Out) == filepath.Dir(t.File.Path) {
		return ""
	}
	if remote.Is(t.File.DataRoot) {
		return " --data-root " + remedy.ShellWord(t.File.DataRoot)
	}
	root, err := t.File.Root()
	if err != nil {
		return ""
	}
	return " --data-root " + remedy.ShellWord(root)
}
