package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const predictHelp = `Apply a model to records and print one line for each: the likeliest class with its
probability, or the predicted values in the units of the data.

FILE, or --records FILE, has new records in the format of the training data: a table, arrays,
an IDX file, an image, or a folder or archive of images. It may be a pipe, or - for standard
input. Targets are not needed, and columns that the model does not know are ignored. The
model file holds all that is needed to encode the records. A record that cannot be predicted
gets an error in its place, and the command exits with code 2 after it has written all records.

For a forecaster, FILE is the history, and each step of each series' future gets a line:
series, time, step, and the forecast of each column with its quantiles. Rows with empty
targets at the end of a series supply the inputs that are known in advance. A model of
one step and column, without such inputs, instead predicts from every window of rows.

Without --records, the records are the test data of the job file. Without MODEL, the
weights are those that the job starts from.

MODEL may also be a pretrained model, hf://owner/name or a folder. A classifier predicts
the labels that it was published with; any other model gives embeddings. A language model
does so only with --text.

A language model answers the prompts or chats of --records, in batches, with the text of
generate --temperature 0. A .txt file has one prompt per line. Answers at the end of a record
are ignored. JSON has text, tokens, finish_reason and tool_calls.

A record that cannot be read gets an error in its place and does not stop the others.
Lines begin with the place of the record: its line in a table, its file, or its number.
JSON that is keyed by id, or has an index of pandas other than 0, 1, 2 …, keeps its ids in every format.

--format csv, json or jsonl (JSON Lines, like --json) prints predictions for programs;
--out writes them to a file. A .parquet file has the columns of CSV, with types. The
objects of JSON have the fields record (its number in the file, from 0), line, file or id,
kept (the columns of --keep), class and probability, classes (for --top), values, labels
(the likely ones of a multi-label target), target (if the data have one) and error. With
--tally --json, one object is printed: records, and classes with class, records and mean
probability.

A model with several outputs makes one prediction for each. In JSON they are in outputs,
by name; in CSV their columns begin with the name, as in rating_value.

A model that was trained with the contrastive loss prints the embedding of one text per
record. It reads the column of the anchors, or the one that --text names. --prompt query and
--prompt document put the model's prompt for those before each text.

A token classifier reads texts or lists of words: a table with the column text or tokens,
CoNLL, or a text file with one text per line. It prints the entities, and in JSON also
the words, each with text, tag, probability, and start and end in characters. CSV has a
row for each entity, or for each word if the tags mark no entities.

A recommender reads a table with the column of its users. For each it prints the 10 best items
that the user does not have, or --top N; a new user gets the most popular ones. JSON has user,
popular, and items with item and score. CSV has a row for each item, with its rank. If the table
also has the column of the items, they count as history, and each user gets one answer.

A model of --anomalies prints a score for each row, and up to three columns that make it
unusual, each with its fraction of the score and the expected value; in JSON, score and
columns. The score has two parts: residual, if a value contradicts the rest of its row, and
distance, from similar training rows. --top N prints only the N most unusual rows, the most unusual first.

For a model of arrays, --out FILE.npy writes one array: the outputs as float32, or the class
of each record, position or pixel as int64. With --top all, one class per record becomes the
probabilities of all. A record with an error gets NaN, or the class -1. JSON has values in
row-major order, their shape, and for the classes of positions their probabilities.

For an autoencoder of images, --out FILE.png draws the records in rows, and below each row
what the model made of them.`

// predicting holds the flags of `lockstep predict`.
type predicting struct {
	limit         int64
	tally         bool
	top           string
	keep          []string
	format        string
	json          bool
	verbatim      bool
	repeat        bool
	out, grid     string
	columns, rows int // columns and rows are parsed from --grid. They are 0 unless the output is a PNG image.
}

// NewPredict returns the `lockstep predict` command.
func NewPredict(r job.Reader) *cobra.Command {
	u := modelUse{job: jobfile.File{Reader: r}}
	var p predicting
	cmd := &cobra.Command{
		Use:   "predict [MODEL] [FILE | --records FILE | --job FILE]",
		Short: "Apply a model to records and print its predictions",
		Long:  predictHelp,
		Example: `  lockstep predict housing.safetensors new.csv --keep id --out prices.csv
  lockstep predict digits.safetensors --job examples/digits/job.yaml --limit 10 --top 3
  lockstep predict fashion-vae.safetensors --job examples/fashion-vae/job.yaml --out pictures.png`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 2 {
				return fmt.Errorf("predict takes a model and one file of records, but also got %s; name the output with --out, "+
					"and give several files of records as a folder or a quoted pattern", args[2])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := u.takeArgs(cmd, args); err != nil {
				return err
			}
			if err := errors.Join(u.checkRecords(cmd), p.check()); err != nil {
				return err
			}
			if u.maxTokens < 1 {
				return usererr.Usage(fmt.Errorf("--length %d: expected a number of tokens, at least 1", u.maxTokens))
			}
			u.input, u.outputs = cmd.InOrStdin(), p.outputs()
			u.job.Log = cmd.ErrOrStderr()
			m, err := u.open(cmd.Context())
			if err != nil {
				return err
			}
			defer m.Close()
			if p.repeat {
				return p.answerRequests(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr(), m)
			}
			return u.explainColumns(p.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr(), m), m.Embeds())
		},
	}
	u.addFlags(cmd)
	u.addColumns(cmd, false)
	u.addPrompt(cmd)
	u.addThreshold(cmd)
	flags := cmd.Flags()
	flags.StringVar(&u.records, "records", "", "file of new records to apply the model to; - reads standard input")
	flags.Int64Var(&p.limit, "limit", 0, "stop after this many records; 0 for all")
	flags.IntVar(&u.maxTokens, "length", model.DefaultMaxTokens, "maximum number of tokens of a language model's answer")
	flags.StringVar(&p.top, "top", "", "print this many of the likeliest classes with their probabilities, or of the most unusual rows; or all")
	flags.StringSliceVar(&p.keep, "keep", nil, "columns of the records to print beside the predictions: --keep id,name")
	flags.StringVar(&p.format, "format", "", "text, csv, json, jsonl, parquet or npy (default: text, or the ending of --out)")
	flags.BoolVar(&p.verbatim, "verbatim", false, "in CSV, do not put ' before text that a spreadsheet would evaluate as a formula")
	flags.BoolVar(&p.tally, "tally", false, "print only how many records were assigned to each class")
	flags.StringVarP(&p.out, "out", "o", "", "file to write instead of printing: .csv, .json, .jsonl, .parquet, .npy, or .png for the images of an autoencoder")
	flags.StringVar(&p.grid, "grid", "8x6", "columns and rows of the .png")
	flags.BoolVar(&p.repeat, "repeat", false, "keep the model open, and answer the requests of the Python package on standard input")
	flags.Lookup("repeat").Hidden = true
	cliflag.JSON(cmd, &p.json)
	return cmd
}

// check validates the flags that can be checked without loading the model, and determines the output format.
func (p *predicting) check() error {
	if p.limit < 0 {
		return usererr.Usage(fmt.Errorf("--limit %d: expected a number of records, or 0 for all", p.limit))
	}
	if n, err := strconv.Atoi(p.top); p.top != "" && p.top != "all" && (err != nil || n < 1) {
		return usererr.Usage(fmt.Errorf("--top %s: expected a number of classes, at least 1, or all", p.top))
	}
	ending := strings.ToLower(filepath.Ext(p.out))
	if ending == ".png" {
		var err error
		p.columns, p.rows, err = parseGrid(p.grid)
		return err
	}
	switch {
	case p.json && p.format != "" && p.format != formatLines:
		return usererr.Usage(fmt.Errorf("--json implies --format jsonl, but --format is %s; use one of them", p.format))
	case p.json:
		p.format = formatLines
	case p.format == "" && p.out == "":
		p.format = formatText
	case p.format == "":
		p.format = strings.TrimPrefix(ending, ".")
		if !slices.Contains(formats(), p.format) {
			return usererr.Usage(usererr.Hint(fmt.Errorf("--out %s: cannot tell the output format from the file extension", p.out),
				"give a name that ends in .csv, .json, .jsonl or .parquet, or in .png for the images of an autoencoder; or set --format"))

		}
	}
	if p.tally && !slices.Contains([]string{formatText, formatLines}, p.format) {
		return usererr.Usage(errors.New("--tally can only print text or, with --json, one JSON object; leave out --format and --out"))
	}
	if !slices.Contains(formats(), p.format) {
		return usererr.Usage(fmt.Errorf("--format %s: expected one of %s", p.format, strings.Join(formats(), ", ")))
	}
	return nil
}

func (p *predicting) run(ctx context.Context, out, warn io.Writer, m *opened) error {
	switch w := p.predictionWriter(out, m); {
	case m.Plan().Drawn():
		return usererr.Usage(usererr.Hint(fmt.Errorf("%s %w", m.Name(), model.ErrReadsNothing), "`lockstep sample` generates records with it"))
	case p.columns > 0:
		return reconstruct(ctx, warn, m, p.out, p.columns, p.rows)
	case w.lacksLogits():
		return usererr.Usage(dataset.ErrGenerates)
	case w.request.Top > 0 && w.layout.MaxTop == 0:
		return usererr.Usage(fmt.Errorf("--top lists the most likely classes, but %s does not predict one class per record", m.Name()))
	case w.request.Top > w.layout.MaxTop:
		return usererr.Usage(fmt.Errorf("--top %s is too large: %s returns at most %d items", p.top, w.layout.Noun, w.layout.MaxTop))
	case p.format == formatArray && w.layout.Array == nil:
		return usererr.Usage(errors.New("this model's predictions cannot be written as .npy; use .csv, .jsonl or .parquet instead. " +
			"Only models that were trained on NumPy arrays (data.format arrays) and have a single output support .npy"))
	case p.out == "" && (p.format == formatParquet || p.format == formatArray) && display.IsTerminal(out):
		return usererr.Usage(fmt.Errorf("--format %s is binary and cannot be printed to a terminal; add --out FILE", p.format))
	}

	var c failures
	var err error
	if p.out == "" {
		c, err = p.print(ctx, out, warn, m)
	} else {
		c, err = p.save(ctx, warn, m)
	}
	if err != nil {
		return err
	}

	// An error would make the Python package raise an exception instead of returning the rows.
	if pipe.Of(warn) != nil {
		return c.tolerate(warn)
	}
	return c.err()
}

// print writes the predictions or, with --tally, the number of records predicted for each class. Records that fail are
// counted in the result, and do not cause an error.
func (p *predicting) print(ctx context.Context, out, warn io.Writer, m *opened) (failures, error) {
	if p.tally {
		t, err := newClassCounts(m.Model)
		if err != nil {
			return failures{}, err
		}
		c, err := p.each(ctx, m, t.add)
		if err == nil {
			err = t.print(out, p.json)
		}
		return c, c.report(warn, err)
	}
	// Bypass the command's escaping of control characters, because each output format does its own escaping.
	out = display.Raw(out)
	w := p.predictionWriter(out, m)
	if p.format == formatArray {
		return p.writeArray(ctx, out, warn, m, w.layout.Array)
	}
	if w.layout.Rank == nil || w.request.Top == 0 {
		c, err := p.each(ctx, m, w.write)
		c.predictions = w.predictions
		return c, c.report(warn, errors.Join(err, w.close(warn)))
	}
	top := topRows{n: w.request.Top, rank: w.layout.Rank}
	c, err := p.each(ctx, m, top.add)
	for _, row := range top.sorted() {
		if err == nil {
			err = w.write(*row.Prediction, row.Err)
		}
	}
	c.predictions = w.predictions
	return c, c.report(warn, errors.Join(err, w.close(warn)))
}

// predictionWriter returns a writer for predictions in the format that the flags select.
func (p *predicting) predictionWriter(out io.Writer, m *opened) *predictionWriter {
	q := answer.Request{Keep: p.keep, Top: math.MaxInt, New: m.use.records != ""}
	q.Targets = !q.New && !m.Plan().OwnTarget() && !m.Embeds()
	if p.top != "all" {
		q.Top, _ = strconv.Atoi(p.top) // Ignore the error, because check has validated the flag.
	}
	return &predictionWriter{out: out, format: p.format, verbatim: p.verbatim, model: m.Model, request: q, layout: tasks.Layout(m, q)}
}

// each runs the model on the input records, up to the number given by --limit. It passes each record's
// prediction or error to the callback.
func (p *predicting) each(ctx context.Context, m *opened, f func(model.Prediction, error) error) (c failures, err error) {
	records, err := m.stream()
	if err != nil {
		return c, err
	}
	records.Keep = p.keep
	// A language model generates answers for a whole batch at once. Apply --limit to its input, so that it does not
	// generate answers that are never printed.
	if m.Writes() {
		records.Limit = p.limit
	}
	for prediction, err := range m.PredictStream(ctx, records) {
		var bad *model.RecordError
		if err != nil && !errors.As(err, &bad) {
			return c, badData(err)
		}
		c.count(err)
		c.warnings.Add(prediction.Warnings...)
		if err := f(prediction, err); err != nil {
			return c, err
		}
		if c.records == p.limit {
			break
		}
	}
	return c, nil
}

// warnOfRecords prints the warnings about a model's input records.
func warnOfRecords(warn io.Writer, warnings []dataset.Warning) {
	for _, w := range warnings {
		_, message := w.FieldPath()
		fmt.Fprintln(warn, "lockstep: warning:", display.OneLine(message))
	}
}

// failures counts the records that could not be predicted, and collects the warnings about the other records.
type failures struct {
	records, failed int64
	predictions     int64 // A record can have several predictions, and --top may leave some out.
	first           error
	warnings        dataset.WarningLog
}

func (c *failures) count(err error) {
	c.records++
	if err == nil {
		c.predictions++
		return
	}
	c.failed++
	if c.first == nil {
		c.first = err
	}
}

// report prints the collected warnings. If the command ended early, the caller passes the error that stopped it, and
// report returns that error.
func (c *failures) report(warn io.Writer, stopped error) error {
	warnOfRecords(warn, c.warnings.Warnings())
	if stopped == nil && c.records == 0 {
		return errorOf(fmt.Fprintln(warn, "lockstep: warning: there are no records to predict"))
	}
	return stopped
}

// err returns an error if any record has failed.
func (c *failures) err() error {
	switch c.failed {
	case 0:
		return nil
	case c.records:
		return usererr.Usage(fmt.Errorf("no record could be predicted; the first error: %w", c.first))
	}
	return usererr.Usage(fmt.Errorf("%s; the first error: %w", c.summary(), c.first))
}

// tolerate is like err, but only prints a warning as long as at least one record was predicted.
func (c *failures) tolerate(warn io.Writer) error {
	if c.failed == 0 || c.failed == c.records {
		return c.err()
	}
	return errorOf(fmt.Fprintln(warn, "lockstep: warning:", c.summary()))
}

func (c *failures) summary() string {
	return fmt.Sprintf("%s of %s records could not be predicted", display.Thousands(c.failed), display.Thousands(c.records))
}
