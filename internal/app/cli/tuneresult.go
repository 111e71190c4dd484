package cli

import (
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
	Search     string            `json:"search,omitempty"` // the id of a search on a cluster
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
	return t.objective.String() + " " + number(float64(t.objective.Signed(trial.Result)))
}

// conclude writes the best job file and prints the result. id is that of a search on a cluster, or "".
func (t *tuning) conclude(report *tune.Report, best *tune.Trial, id string, out io.Writer) error {
	result := tuned{Search: id, Metric: t.objective.Metric, Split: t.objective.Split, Best: best, Result: t.objective.Signed(best.Result), Job: t.out,
		Importance: t.plan.Importances(report.Trials, t.plan.Seed), Baseline: report.Baseline, Trials: report.Trials}
	if t.out != "" {
		spec, err := t.file.reader.Decode(t.job.File, t.job.Text, slices.Concat(t.file.overrides, best.Settings))
		if err != nil {
			return err
		}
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
	if r.Search != "" {
		fmt.Fprintf(out, "the cluster has its model: lockstep download %s\n", r.Search)
	}
	return nil
}

// rootFlag returns the flag that the written job file needs to find the data; empty if it lies
// beside the job file that was searched.
func (t *tuning) rootFlag() string {
	if t.file.path == "" { // attached: only the user knows where the data is on this machine
		return " --data-root DIR"
	}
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
