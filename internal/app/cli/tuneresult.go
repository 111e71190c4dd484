package cli

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
)

// tuned is the output of tune --json. Within trials lower is better: a metric that is maximized
// appears negated there, but not in Result.
type tuned struct {
	Metric     string            `json:"metric"`
	Split      string            `json:"split"`
	Best       *tune.Trial       `json:"best"`
	Result     jobjson.Number    `json:"result"`
	Job        string            `json:"job,omitempty"` // the file that was written
	Importance []tune.Importance `json:"importance"`
	Baseline   tune.Trial        `json:"baseline"`
	Trials     []tune.Trial      `json:"trials"`
}

// line describes a trial that is done.
func (t *tuning) line(trial tune.Trial) string {
	text := fmt.Sprintf("trial %d/%d  %s  ", trial.Number+1, t.plan.Trials, strings.Join(trial.Settings, " "))
	if trial.Number == tune.BaselineNumber {
		text = "baseline  "
	}
	switch {
	case trial.Error != "":
		first, _, _ := strings.Cut(trial.Error, "\n")
		return text + "failed: " + first
	case trial.Stopped > 0:
		return text + fmt.Sprintf("%s  stopped after epoch %d", t.resultText(&trial), trial.Stopped)
	case trial.Baseline && trial.Number != tune.BaselineNumber:
		return text + t.resultText(&trial) + "  same job as the baseline"
	}
	return text + t.resultText(&trial)
}

// resultText formats the result of a trial: validation loss 0.25.
func (t *tuning) resultText(trial *tune.Trial) string {
	return t.split() + " " + t.plan.Metric + " " + number(float64(t.signed(trial.Result)))
}

// winner returns the best training of a search, or why there is none.
func (t *tuning) winner(report *tune.Report) (*tune.Trial, error) {
	trials := report.Trials
	if len(trials) > 0 && !slices.ContainsFunc(trials, func(trial tune.Trial) bool { return trial.Error == "" }) {
		return nil, fmt.Errorf("every trial failed; trial 1: %s", trials[0].Error)
	}
	if best := report.Best(); best != nil {
		return best, nil
	}
	return nil, hint{errors.New("no trial finished with a defined " + t.split() + " " + t.plan.Metric),
		"choose another search.metric, or narrow the fields; `lockstep runs` shows the trials"}
}

// conclude writes the best job file, marks its run, and prints the result.
func (t *tuning) conclude(report *tune.Report, out, warn io.Writer) error {
	best, err := t.winner(report)
	if err != nil {
		return err
	}
	result := tuned{Metric: t.plan.Metric, Split: t.split(), Best: best, Result: t.signed(best.Result),
		Importance: t.plan.Importances(report.Trials, t.plan.Seed), Baseline: report.Baseline, Trials: report.Trials}
	for _, trial := range slices.Concat([]tune.Trial{report.Baseline}, report.Trials) {
		t.label(trial, trial.Run == best.Run, warn)
	}
	if !t.rate {
		spec, err := t.file.reader.Decode(t.file.path, t.text, slices.Concat(t.file.overrides, best.Settings))
		if err != nil {
			return err
		}
		result.Job = t.out
		if err := replaceFile(t.out, func(w io.Writer) error {
			_, err := w.Write(spec.Canonical())
			return err
		}); err != nil {
			return err
		}
	}
	if t.asJSON {
		return jsonLine(out, result)
	}
	return t.print(out, &result)
}

// print writes the result of a search for a person.
func (t *tuning) print(out io.Writer, r *tuned) error {
	fmt.Fprintln(out)
	if len(r.Trials) < t.plan.Trials {
		fmt.Fprintf(out, "the search ended after %s: every combination has been tried\n", plural(len(r.Trials), "trial"))
	}
	if r.Best.Number == tune.BaselineNumber {
		fmt.Fprintf(out, "best: the baseline  %s\nno trial beat the job file as it is\n", t.resultText(r.Best))
	} else {
		fmt.Fprintf(out, "best: %s  %s  (trial %d)\n%s\n", strings.Join(r.Best.Settings, " "), t.resultText(r.Best), r.Best.Number+1, t.line(r.Baseline))
	}
	if len(r.Importance) > 1 {
		rows := [][]string{{"\nHYPERPARAMETER", "IMPORTANCE", ""}}
		for _, i := range r.Importance {
			rows = append(rows, []string{i.Field, strings.Repeat("█", int(math.Round(30*i.Share))), fmt.Sprintf("%.0f %%", 100*i.Share)})
		}
		if err := table(out, rows); err != nil {
			return err
		}
	}
	if r.Job != "" {
		fmt.Fprintf(out, "\n%s gives this result: lockstep train %s%s\n", t.out, t.out, t.rootFlag())
	}
	return nil
}

// rootFlag returns the flag that the written job file needs to find the data; empty if it lies
// beside the job file that was searched.
func (t *tuning) rootFlag() string {
	if t.file.dataRoot == "" && filepath.Dir(t.out) == filepath.Dir(t.file.path) {
		return ""
	}
	if remote.Is(t.file.dataRoot) {
		return " --data-root " + t.file.dataRoot
	}
	root, err := t.file.root()
	if err != nil {
		return ""
	}
	return " --data-root " + root
}
