// Package runscmd implements the commands for the training runs recorded on this machine or by a cluster. `lockstep
// runs` lists, compares, exports and deletes them, and `lockstep ui` shows them in a browser.
package runscmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// runsFlags holds the flags of the commands for recorded runs.
type runsFlags struct {
	folder  runlog.Folder
	session connect.Session
	asJSON  bool
}

// NewRuns returns the `lockstep runs` command.
func NewRuns() *cobra.Command {
	var k runsFlags
	var name string
	var limit int
	var asCSV bool
	cmd := &cobra.Command{
		Use:   "runs",
		Short: "List, compare and export the runs of this machine or a cluster",
		Long: `List the runs of ` + "`lockstep train`, `demo` and `tune`" + `, the newest first, with
their validation and test results. In a narrow terminal a run takes several lines.

Each run has a folder with its job file and the metrics of each epoch and step
(epochs.json, steps.csv), also in TensorBoard's format: pass the folder of all
runs to tensorboard --logdir. The train/ curves show single batches, and the
train_epoch/ curves whole epochs. The curves show a model before its calibration.

With --coordinators, the runs are the jobs of that cluster, as in its web UI.
LOCKSTEP_COORDINATORS selects its cluster only if this machine has no runs, or
lacks those that you name, and never for a list with --json or --csv.`,
		Example: "  lockstep runs\n  lockstep runs --csv > runs.csv\n  lockstep runs compare digits-20261219-183301 digits-20261219-184512\n  lockstep runs delete digits-20261219-183301",
		Args:    cobra.NoArgs,
	}
	want := func([]string) *pb.RunsRequest {
		if name != "" {
			return &pb.RunsRequest{} // The limit applies to the runs that match the name.
		}
		return &pb.RunsRequest{Limit: int32(min(limit, math.MaxInt32))}
	}
	k.reading(cmd, want, func(cmd *cobra.Command, s source, _ []string) error {
		found, err := runs.NewIndex(s.Store).List()
		if err != nil {
			return err
		}
		var all []runs.Summary
		for _, r := range found.Rows {
			if limit > 0 && len(all) == limit {
				break
			}
			if s := r.Summary(); strings.Contains(s.Name, name) {
				all = append(all, s)
			}
		}
		if asCSV {
			return writeRunsCSV(cmd.OutOrStdout(), all)
		}
		if len(all) == 0 && len(found.Rows) > 0 && !k.asJSON {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "none of the %s in %s has a job whose name contains %q\n", display.Plural(len(found.Rows), "run"), s, name)
			return err
		}
		return k.list(cmd.OutOrStdout(), s, all)
	})
	cmd.Flags().StringVar(&name, "name", "", "only runs of jobs whose name contains this")
	cmd.Flags().IntVar(&limit, "limit", 0, "list only this many of the newest runs; 0 for all")
	cmd.Flags().BoolVar(&asCSV, "csv", false, "print CSV: a row for each run, with its results and settings; missing values are empty, and text that a spreadsheet would evaluate gets a leading '")
	cliflag.Runs(&k.folder, cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&k.asJSON, "json", false, "print JSON")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	cmd.AddCommand(k.newShow(), k.newCompare(), k.newExport(), k.newDelete())
	return cmd
}

func (k *runsFlags) store() (runs.Store, error) {
	s, ok, err := k.folder.Store()
	if err == nil && !ok {
		err = usererr.Usage(errors.New("this command reads recorded runs, but --runs is set to \"none\"; set --runs to the folder that holds them"))
	}
	return s, err
}

func (k *runsFlags) list(out io.Writer, s source, all []runs.Summary) error {
	if k.asJSON {
		ids := make([]string, len(all))
		for i := range all {
			ids[i] = all[i].ID
		}
		return display.JSONLine(out, s.Read(ids))
	}
	if len(all) == 0 && s.cluster {
		fmt.Fprintln(out, "no runs in the cluster yet; `lockstep submit job.yaml` adds one")
		return nil
	}
	if len(all) == 0 {
		fmt.Fprintf(out, "no runs in %s yet; `lockstep train job.yaml` adds one\n", s.Dir)
		return nil
	}
	return printRuns(out, all, display.TerminalWidth(out), time.Now())
}

func (k *runsFlags) newShow() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show RUN",
		Short: "Show one run: job file, epochs, events",
		Args:  cobra.ExactArgs(1),
	}
	return k.reading(cmd, details, func(cmd *cobra.Command, s source, args []string) error {
		r, err := s.Open(args[0])
		if err != nil {
			return usererr.Usage(err)
		}
		out := cmd.OutOrStdout()
		if k.asJSON {
			return display.JSONLine(out, r)
		}
		text, err := s.Job(r.ID)
		if err != nil {
			return err
		}
		if err := display.Lines(out, runLines(r, s, display.TerminalWidth(out))); err != nil {
			return err
		}
		_, err = fmt.Fprintf(out, "\n%s\n", bytes.TrimSpace(text))
		return err
	})
}

// runLines formats the details of a run, with the results of its model and of each epoch.
func runLines(r *runs.Run, from source, width int) []string {
	rows := [][]string{{"run", r.ID}, {"state", r.Job.State}, {"job file", r.File}, {"settings", strings.Join(r.Overrides(), " ")}}
	if t := r.Trial; t != nil {
		rows = append(rows, []string{"search", t.Search + ", by " + t.Split + " " + t.Metric}, []string{"trial", trialText(t)})
	}
	rows = append(rows, []string{"model", describeModel(r)}, []string{"weights", r.Job.WeightsSHA256})
	for _, text := range append(epochTexts(r.Result), runner.NewValuesLines(r.NewValues)...) {
		rows = append(rows, []string{"result", text})
	}
	// A cluster's run records the coordinator's machine, which did not train the job, and its folder is only temporary.
	if !from.cluster {
		rows = append(rows, []string{"machine", fmt.Sprintf("%s, %s, %d cores, version %s", r.Machine.Host, r.Machine.System, r.Machine.Cores, r.Machine.Version)},
			[]string{"folder", filepath.Join(from.Dir, r.ID)})
	}
	var lines []string
	for i, line := range display.AlignedLines(rows, 2) {
		if slices.Contains([]string{"job file", "model", "weights", "folder"}, rows[i][0]) {
			lines = append(lines, line) // Do not wrap paths and hashes, so that they can be copied.
		} else {
			lines = append(lines, display.WrapLine(line, width)...)
		}
	}
	if h := r.Job.History; len(h) > 0 && h[0].Start != nil {
		lines = append(lines, display.WrapLine("start  "+strings.Join(epochTexts(h[0].Start), "  "), width)...)
	}
	for _, e := range r.Job.History {
		texts := epochTexts(&e)
		if line := fmt.Sprintf("epoch %d  %s", e.Epoch+1, strings.Join(texts, "  ")); width == 0 || len(line) <= width {
			lines = append(lines, line)
			continue
		}
		for _, text := range texts {
			lines = append(lines, display.WrapLine(fmt.Sprintf("epoch %d  %s", e.Epoch+1, text), width)...)
		}
	}
	return lines
}

// epochTexts formats the results of an epoch, one text for each split.
func epochTexts(e *jobjson.Epoch) (texts []string) {
	results := runs.ResultsOf(e)
	for _, split := range []string{"training", "validation", "test"} {
		if results[split] != nil {
			texts = append(texts, strings.Join(splitTexts(split, results[split]), "  "))
		}
	}
	return texts
}

func (k *runsFlags) newCompare() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compare RUN RUN…",
		Short: "Compare settings and results of runs",
		Args:  cobra.MinimumNArgs(2),
	}
	return k.reading(cmd, details, func(cmd *cobra.Command, s source, args []string) error {
		head, files := []string{""}, [][]byte{}
		all := []*runs.Run{}
		for _, id := range args {
			r, err := s.Open(id)
			if err != nil {
				return usererr.Usage(err)
			}
			text, err := s.Job(r.ID)
			if err != nil {
				return err
			}
			all, files = append(all, r), append(files, text)
			head = append(head, r.ID)
		}
		settings, err := runs.Compare(files)
		if err != nil {
			return err
		}
		data := s.CompareData(head[1:])
		if k.asJSON {
			return display.JSONLine(cmd.OutOrStdout(), map[string]any{"runs": all, "settings": settings, "data": data})
		}
		rows := [][]string{head}
		for _, d := range slices.Concat(settings, data) {
			row := []string{d.Field}
			for _, v := range d.Values {
				row = append(row, display.Dash(v))
			}
			rows = append(rows, row)
		}
		out := cmd.OutOrStdout()
		return display.Lines(out, comparisonLines(append(rows, resultRows(all)...), display.TerminalWidth(out)))
	})
}

// resultRows returns a row for each split and metric that any of the runs has, with a cell per run.
func resultRows(all []*runs.Run) (rows [][]string) {
	for _, split := range runs.Splits() {
		results, union := make([]jobjson.Metrics, len(all)), jobjson.Metrics{}
		for i, r := range all {
			results[i] = r.Results()[split]
			maps.Copy(union, results[i])
		}
		for _, name := range lossFirst(union) {
			row := []string{split + " " + name}
			for _, metrics := range results {
				cell := "-"
				if v, ok := metrics[name]; ok {
					cell = display.Number(float64(v))
				}
				row = append(row, cell)
			}
			rows = append(rows, row)
		}
	}
	return rows
}

func (k *runsFlags) newDelete() *cobra.Command {
	return &cobra.Command{
		Use:   "delete RUN…",
		Short: "Delete local runs and their model copies, but not the --out files",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := k.store()
			if err != nil {
				return err
			}
			ids := make([]string, len(args))
			// Resolve all ids before deleting anything. An id may be a prefix, which could match a different run after
			// a deletion.
			for i, id := range args {
				if ids[i], err = s.Find(id); err != nil {
					return usererr.Usage(err)
				}
			}
			for _, id := range ids {
				if err := s.Delete(id); err != nil {
					return usererr.Usage(err)
				}
				fmt.Fprintln(cmd.OutOrStdout(), id, "deleted")
			}
			return nil
		},
	}
}

// describeModel returns the path of a run's model file, with a note if the file has been overwritten or removed since
// the run.
func describeModel(r *runs.Run) string {
	if r.Model == "" || remote.Is(r.Model) || runlog.HasDigest(r.Model, r.Job.WeightsSHA256) {
		return display.Dash(r.Model)
	}
	return r.Model + " (overwritten or removed since this run)"
}
