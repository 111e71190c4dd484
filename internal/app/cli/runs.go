package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// keptRuns holds the flags of the commands for recorded runs.
type keptRuns struct {
	folder runsFolder
	asJSON bool
}

func newRuns() *cobra.Command {
	var k keptRuns
	var name string
	var limit int
	cmd := &cobra.Command{
		Use:   "runs",
		Short: "List, compare and delete training runs on this machine",
		Long: `List the runs of ` + "`lockstep train` and `lockstep demo`" + `, the newest first.

Each run has a folder with its job file and the measurements of each epoch and step
(epochs.json, steps.csv), also in the format of TensorBoard: pass the folder of all
runs to tensorboard --logdir.`,
		Example: "  lockstep runs\n  lockstep runs compare digits-20261219-183301 digits-20261219-184512\n  lockstep runs delete digits-20261219-183301",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := k.store()
			if err != nil {
				return err
			}
			found, err := runs.NewIndex(s).List()
			if err != nil {
				return err
			}
			var all []runs.Summary
			for _, r := range found.Rows {
				if s := r.Summary(); strings.Contains(s.Name, name) && (limit <= 0 || len(all) < limit) {
					all = append(all, s)
				}
			}
			if len(all) == 0 && len(found.Rows) > 0 && !k.asJSON {
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "none of the %s in %s has a job whose name contains %q\n", plural(len(found.Rows), "run"), s.Dir, name)
				return err
			}
			return k.list(cmd.OutOrStdout(), s, all)
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "only runs of jobs whose name contains this")
	cmd.Flags().IntVar(&limit, "limit", 0, "list only this many of the newest runs; 0 for all")
	k.folder.addFlag(cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&k.asJSON, "json", false, "print JSON for programs")
	cmd.AddCommand(k.newShow(), k.newCompare(), k.newExport(), k.newDelete())
	return cmd
}

func (k *keptRuns) store() (runs.Store, error) {
	s, ok, err := k.folder.store()
	if err == nil && !ok {
		err = usageError{errors.New("--runs none: give the folder of the runs")}
	}
	return s, err
}

func (k *keptRuns) list(out io.Writer, s runs.Store, all []runs.Summary) error {
	if k.asJSON {
		ids := make([]string, len(all))
		for i := range all {
			ids[i] = all[i].ID
		}
		return jsonLine(out, s.Read(ids))
	}
	if len(all) == 0 {
		fmt.Fprintf(out, "no runs in %s yet; `lockstep train job.yaml` adds one\n", s.Dir)
		return nil
	}
	rows := [][]string{{"RUN", "STATE", "EPOCHS", "RESULT", "SETTINGS", "AGE"}}
	for _, r := range all {
		var result []string
		if r.Loss != nil {
			result = outcomeTexts(r.Data, *r.Loss, r.Metrics)
		}
		var settings []string
		for _, field := range slices.Sorted(maps.Keys(r.Settings)) {
			settings = append(settings, field+"="+r.Settings[field])
		}
		rows = append(rows, []string{r.ID, r.State, fmt.Sprintf("%d/%d", r.Epoch, r.Epochs), dash(strings.Join(result, "  ")), dash(strings.Join(settings, " ")),
			ago(timestamppb.New(r.UpdatedAt), time.Now())})
	}
	return table(out, rows)
}

// resultTexts formats the loss and metrics of an epoch on the test data or, if there is none, on
// the validation or training data.
func resultTexts(e *jobjson.Epoch) []string {
	if e == nil {
		return nil
	}
	return outcomeTexts(e.Outcome())
}

func outcomeTexts(data string, loss jobjson.Number, metrics jobjson.Metrics) []string {
	out := []string{data + " loss " + number(float64(loss))}
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		out = append(out, name+" "+number(float64(metrics[name])))
	}
	return out
}

func (k *keptRuns) newShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show RUN",
		Short: "Show one run: job file, epochs, events",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := k.store()
			if err != nil {
				return err
			}
			r, err := s.Open(args[0])
			if err != nil {
				return usageError{err}
			}
			out := cmd.OutOrStdout()
			if k.asJSON {
				return jsonLine(out, r)
			}
			text, err := s.Job(r.ID)
			if err != nil {
				return err
			}
			rows := [][]string{{"run", r.ID}, {"state", r.Job.State}, {"job file", dash(r.File)}, {"settings", dash(strings.Join(r.Settings, " "))},
				{"model", describeModel(r)}, {"weights", dash(r.Job.WeightsSHA256)}, {"result", dash(strings.Join(resultTexts(r.Result), "  "))},
				{"machine", fmt.Sprintf("%s, %s, %d cores, version %s", r.Machine.Host, r.Machine.System, r.Machine.Cores, r.Machine.Version)}, {"folder", filepath.Join(s.Dir, r.ID)}}
			if err := table(out, rows); err != nil {
				return err
			}
			for i := range r.Job.History {
				e := r.Job.History[i]
				fmt.Fprintf(out, "epoch %d  training loss %s  %s\n", e.Epoch+1, number(float64(e.TrainLoss)), strings.Join(resultTexts(&e), "  "))
			}
			_, err = fmt.Fprintf(out, "\n%s\n", bytes.TrimSpace(text))
			return err
		},
	}
}

func (k *keptRuns) newCompare() *cobra.Command {
	return &cobra.Command{
		Use:   "compare RUN RUN…",
		Short: "Compare settings and results of runs",
		Args:  cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := k.store()
			if err != nil {
				return err
			}
			head, results, files := []string{""}, []string{"result"}, [][]byte{}
			all := []*runs.Run{}
			for _, id := range args {
				r, err := s.Open(id)
				if err != nil {
					return usageError{err}
				}
				text, err := s.Job(r.ID)
				if err != nil {
					return err
				}
				all, files = append(all, r), append(files, text)
				head, results = append(head, r.ID), append(results, dash(strings.Join(resultTexts(r.Result), ", ")))
			}
			settings, err := runs.Compare(files)
			if err != nil {
				return err
			}
			if k.asJSON {
				return jsonLine(cmd.OutOrStdout(), map[string]any{"runs": all, "settings": settings})
			}
			rows := [][]string{head}
			for _, d := range settings {
				row := []string{d.Field}
				for _, v := range d.Values {
					row = append(row, dash(v))
				}
				rows = append(rows, row)
			}
			return table(cmd.OutOrStdout(), append(rows, results))
		},
	}
}

func (k *keptRuns) newDelete() *cobra.Command {
	return &cobra.Command{
		Use:   "delete RUN…",
		Short: "Delete runs with their copies of the models; the files that --out named stay",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := k.store()
			if err != nil {
				return err
			}
			ids := make([]string, len(args))
			for i, id := range args { // before any is deleted, after which a beginning may mean another run
				if ids[i], err = s.Find(id); err != nil {
					return usageError{err}
				}
			}
			for _, id := range ids {
				if err := s.Delete(id); err != nil {
					return usageError{err}
				}
				fmt.Fprintln(cmd.OutOrStdout(), id, "deleted")
			}
			return nil
		},
	}
}
