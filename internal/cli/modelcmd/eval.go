package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const evalHelp = `Evaluate a model: print its loss and metrics, and for a classifier of few classes how well
each class was recognized, and the confusion matrix (rows are true classes, columns
predicted ones). --json lists up to 1000 classes. A forecaster gets its errors by series,
beside those of a baseline that repeats the last season or the last value.

A multi-label classifier gets precision, recall, F1 and support for each label, and their
micro and macro means. All results describe what predict returns with the same --threshold.
For two classes, --threshold auto gives the report at the threshold that training chose.

--records FILE names new records with their targets, in the format of the training data;
for IDX files add --labels FILE. The model file holds all that is needed to encode them.

Without --records, the model is evaluated on the test data of the job file. The metrics
are the same, bit for bit, that training reported for the model, unless data.refit has
trained it on those records since. Without MODEL, the weights are those that the job
starts from.

--errors N lists the N most confident mistakes of a classifier, or the N largest errors of
a regression, for each target: the line or file of the record, the true answer, the
prediction and the record itself. --json includes them as errors. --out FILE writes them
as CSV or JSON, and --format prints them in that form instead of the report.

Text embeddings and rerankers also get nDCG, MRR and recall: on the records, or with
--corpus on a folder in the format of BEIR. There, MODEL may be a published one.

MODEL may also be a published classifier, hf://owner/name or a folder. The records name
its labels, or give their numbers. A language model gets its perplexity on a text file, or
on the documents or answers of records as for training.

A language model also answers a random sample of the conversations (--answers), greedily.
Its answers are scored against theirs: exact match, valid and equal JSON, the right tool
and arguments, and chrF as sacrebleu computes it. The model that training started from
stands beside it, with some answers that changed.`

// NewEval returns the `lockstep eval` command.
func NewEval(r job.Reader) *cobra.Command {
	u := modelUse{job: jobfile.File{Reader: r}}
	var asJSON bool
	var corpus cliflag.Corpus
	var answers model.Scoring
	var list errorList
	cmd := &cobra.Command{
		Use:   "eval [MODEL] [FILE | --records FILE | --job FILE]",
		Short: "Evaluate a model on labelled records",
		Long:  evalHelp,
		Example: `  lockstep eval digits.safetensors --job examples/digits/job.yaml
  lockstep eval housing.safetensors --records sold-in-june.csv`,
		Args: cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := u.takeArgs(cmd, args); err != nil {
				return err
			}
			if err := u.checkRecords(cmd); err != nil {
				return err
			}
			if u.labels != "" && u.records == "" {
				return usererr.Usage(errors.New("--labels gives the labels for the records in --records, so it needs --records too"))
			}
			if err := list.check(asJSON, corpus.Dir); err != nil {
				return err
			}
			u.outputs = outfile.Named("--out", list.out, outfile.Mistakes)
			if err := corpus.Open(cmd.Context(), u.options(), cmd.ErrOrStderr()); err != nil {
				return err
			}
			defer corpus.Close()
			if corpus.Dir != "" {
				return u.evalCorpus(cmd, &corpus, asJSON)
			}
			return u.eval(cmd, answers, &list, asJSON)
		},
	}
	u.addFlags(cmd)
	u.addColumns(cmd, true)
	u.addThreshold(cmd)
	cmd.Flags().StringVar(&u.records, "records", "", "file of new records with their targets")
	cmd.Flags().StringVar(&u.labels, "labels", "", "file of the labels, if --records is an IDX file")
	corpus.Add(cmd.Flags())
	addScoring(cmd, &answers)
	list.addFlags(cmd)
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// eval evaluates the model on labelled records, and prints the results.
func (u *modelUse) eval(cmd *cobra.Command, scoring model.Scoring, list *errorList, asJSON bool) error {
	if scoring.Records < 0 || scoring.MaxTokens < 0 {
		return usererr.Usage(errors.New("--answers (a number of records) and --length (a number of tokens) must not be negative"))
	}
	m, err := u.open(cmd.Context())
	if err != nil {
		return err
	}
	defer m.Close()
	e, err := m.evaluate(cmd.Context())
	if err != nil {
		return badData(err)
	}
	series, err := runner.MeasureSeries(cmd.Context(), m.Model, m.labelledStream)
	if err != nil {
		return badData(err)
	}
	ranks, err := m.rank(cmd.Context())
	if err != nil {
		return badData(err)
	}
	warnOfRecords(cmd.ErrOrStderr(), e.Warnings)
	wrong, err := list.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr(), m)
	if err != nil || list.replacesReport() {
		return badData(err)
	}
	answers, err := m.scoreAnswers(cmd.Context(), scoring)
	if err != nil {
		if cmd.Flags().Changed("answers") || cmd.Context().Err() != nil {
			return badData(err)
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "lockstep: warning: the generated answers could not be scored:", err)
		answers = nil
	}
	return m.printEvaluation(cmd.OutOrStdout(), e, series, ranks, answers, wrong, asJSON)
}

// evaluate evaluates the model on the file given by --records or, without that flag, on a split of the job's data.
func (o *opened) evaluate(ctx context.Context) (e *model.Evaluation, err error) {
	if o.use.records != "" {
		return o.EvaluateFiles(ctx, o.labelledFiles())
	}
	m, err := o.manifest()
	if err != nil {
		return nil, err
	}
	set, err := dataset.Open(ctx, o.checked.Spec.Data, o.checked.Root, m, "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, set.Close()) }()
	return o.EvaluateSet(ctx, set)
}

func (o *opened) printEvaluation(out io.Writer, e *model.Evaluation, series *runner.SeriesReport, ranks *runner.RetrievalReport, answers *model.Answers, wrong mistakes, asJSON bool) error {
	data := o.use.split
	if o.use.records != "" {
		data = "new"
	}
	if asJSON {
		return display.JSONLine(out, evaluationView{Job: o.Name(), Data: data, Records: e.Records, Skipped: e.Skipped, Loss: jobjson.Number(e.Loss), Metrics: jobjson.MetricsOf(e.Metrics), Naive: jobjson.MetricsOf(e.Naive),
			Series: series, Retrieval: ranks, Answers: answers, Classes: viewClasses(e.Confusion, o.Classes()), Confusion: viewConfusion(e.Confusion),
			Threshold: viewThreshold(o.Threshold()), labelsView: viewLabels(e.Labels), Errors: wrong.objects(o.Model), WeightsSHA256: o.SHA256()})
	}
	fmt.Fprintln(out, display.Count(e.Records, data+" record", data+" records"))
	for _, s := range e.Skipped {
		fmt.Fprintln(out, "left out:", display.OneLine(s.String()))
	}
	printThreshold(out, o.Threshold())
	fmt.Fprintf(out, "loss %s\n", display.Number(e.Loss))
	for _, text := range display.MetricTexts("", e.Metrics) {
		fmt.Fprintln(out, display.OneLine(text))
	}
	if coverage := series.Coverage(); o.HeldOut().Intervals != nil && !math.IsNaN(coverage) {
		fmt.Fprintln(out, "calibrated coverage", display.Number(coverage))
	}
	for _, text := range jobview.NaiveTexts(e.Naive, e.Metrics) {
		fmt.Fprintln(out, display.OneLine(text))
	}
	if err := errors.Join(series.Print(out), ranks.Print(out), printClasses(out, e.Confusion, o.Classes()), printLabels(out, e.Labels)); err != nil {
		return err
	}
	if err := display.Lines(out, append(tasks.Report(model.HeldOut{Answers: answers}), "weights sha256:"+o.SHA256())); err != nil {
		return err
	}
	return wrong.print(out)
}

// evaluationView is the output of eval --json.
type evaluationView struct {
	Job string `json:"job"`
	// Data is "test", "validation" or "train" for a split of the job's data, and "new" for --records.
	Data    string `json:"data"`
	Records int64  `json:"records"`
	// Skipped lists the records of --records that were left out of the evaluation.
	Skipped []dataset.Skipped `json:"skipped,omitempty"`
	Loss    jobjson.Number    `json:"loss"`
	Metrics jobjson.Metrics   `json:"metrics"`
	// Naive holds the metrics of the naive baseline forecast for time series.
	Naive jobjson.Metrics `json:"naive,omitempty"`
	// Series holds a forecasting model's errors for each time series.
	Series *runner.SeriesReport `json:"series,omitempty"`
	// Retrieval holds the retrieval metrics of an embedding model or a reranker.
	Retrieval *runner.RetrievalReport `json:"retrieval,omitempty"`
	// Answers holds the scores of the answers that a language model generated.
	Answers *model.Answers `json:"answers,omitempty"`
	// Threshold is the decision threshold of a binary classifier, if --threshold has set one.
	Threshold *thresholdView `json:"threshold,omitempty"`
	labelsView
	// Classes and Confusion are absent if the network does not predict classes.
	// Confusion[i][j] is the number of records of class i that were assigned to class j.
	Classes   []classView        `json:"classes,omitempty"`
	Confusion [][]jobjson.Number `json:"confusion,omitempty"`
	// Errors holds the worst mistakes, if --errors asks for them.
	Errors        []answer.Object `json:"errors,omitzero"`
	WeightsSHA256 string          `json:"weights_sha256"`
}

// labelledStream returns the evaluation records with their targets, for measuring forecasts or scoring a language
// model's answers.
func (o *opened) labelledStream() (*dataset.Stream, error) {
	if o.use.records == "" {
		return o.stream()
	}
	return dataset.StreamLabelled(o.Job().Data, o.labelledFiles(), o.Data())
}

// labelledFiles returns the files that --records and --labels name.
func (o *opened) labelledFiles() dataset.Files {
	if o.Job().Data.Format == "idx" {
		return dataset.Files{Images: o.use.records, Labels: o.use.labels}
	}
	return dataset.Files{Path: o.use.records}
}
