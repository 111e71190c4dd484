package modelcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// These are the output formats of predictions.
const (
	formatText    = "text"    // one readable line per record
	formatCSV     = "csv"     // a table with column names
	formatJSON    = "json"    // a single JSON array
	formatLines   = "jsonl"   // JSON Lines: one object per record
	formatParquet = "parquet" // the same table as CSV, with typed columns
	formatArray   = "npy"     // one NumPy array
)

func formats() []string {
	return []string{formatText, formatCSV, formatJSON, formatLines, formatParquet, formatArray}
}

// predictionWriter writes predictions as text, CSV, JSON or Parquet.
type predictionWriter struct {
	out      io.Writer
	format   string
	verbatim bool // verbatim disables the escaping of CSV cells that look like spreadsheet formulas.
	model    *model.Model
	request  answer.Request
	layout   answer.Layout

	form    answer.Form
	fields  []answer.Field // fields lists the fields of each output row. It is nil until the first row is written.
	csv     *display.CSV
	parquet *parquetfile.Writer

	predictions   int64 // predictions counts the predictions written. Each step of a forecast counts as one.
	rows, escaped int   // rows counts the rows written, and escaped counts the CSV cells that were escaped.
	lostIDs       bool  // lostIDs is true if some record has an id but the table has no id column.
}

// lacksLogits reports whether the predictions are logits that the chosen output format cannot hold. A language model
// predicts logits when it is applied to its job's records, and only JSON and JSON Lines can hold those.
func (w *predictionWriter) lacksLogits() bool {
	return w.model.Writes() && !w.request.New && w.format != formatLines && w.format != formatJSON
}

// begin chooses the output fields from the first prediction, and writes the header of a CSV or Parquet table. Later
// calls do nothing.
func (w *predictionWriter) begin(first *model.Prediction) (err error) {
	if w.fields != nil {
		return nil
	}
	w.request.Files, w.request.IDs = first.File != "", first.ID != ""
	w.request.WholeFiles = w.request.Files && first.Line == 0 && w.model.Job().Has("data.text_files")
	if w.request.Files || w.request.IDs {
		w.layout = tasks.Layout(w.model, w.request)
	}
	w.form = answer.JSON
	if w.format == formatCSV || w.format == formatParquet {
		w.form = answer.Table
	}
	w.fields = answer.Only(w.form, w.layout.Fields)
	switch w.format {
	case formatParquet:
		w.parquet, err = parquetfile.NewWriter(w.out, answer.Columns(w.fields))
	case formatCSV:
		var names []string
		for _, c := range answer.Columns(w.fields) {
			names = append(names, c.Name)
		}
		w.csv = display.NewCSV(w.out)
		err = w.writeCSV(names)
	}
	return err
}

// write writes the output rows for one record, which contain either its prediction or its error.
func (w *predictionWriter) write(p model.Prediction, bad error) error {
	err := w.begin(&p)
	w.lostIDs = w.lostIDs || p.ID != "" && !w.request.IDs && w.form == answer.Table
	for i, row := range w.layout.Rows(w.form, &p, bad) {
		if err == nil {
			err = w.writeRow(row)
		}
		if bad == nil && (i == 0 || w.layout.Separate) {
			w.predictions++
		}
	}
	return err
}

func (w *predictionWriter) writeRow(row answer.Row) error {
	object := answer.Object{Fields: w.fields, Row: row}
	w.rows++
	switch w.format {
	case formatCSV:
		return w.writeCSV(answer.Cells(w.fields, row))
	case formatParquet:
		return w.parquet.Write(answer.Cells(w.fields, row))
	case formatLines:
		return display.JSONLine(w.out, object)
	case formatJSON:
		text, err := json.Marshal(object)
		if err != nil {
			return err
		}
		before := ",\n"
		if w.rows == 1 {
			before = "[\n"
		}
		_, err = fmt.Fprintf(w.out, "%s%s", before, text)
		return err
	}
	_, err := fmt.Fprintln(w.out, display.OneLine(strings.Join(w.layout.Text(row), display.Gap)))
	return err
}

// writeCSV writes one CSV row. Unless --verbatim is set, a cell that a spreadsheet would evaluate as a formula gets a
// leading apostrophe.
func (w *predictionWriter) writeCSV(cells []string) error {
	for i, cell := range cells {
		if !w.verbatim && outfile.IsFormula(cell) {
			cells[i] = "'" + cell
			w.escaped++
		}
	}
	return w.csv.Write(cells)
}

// close finishes the output, and warns if cells were escaped or record ids were dropped.
func (w *predictionWriter) close(warn io.Writer) error {
	err := w.begin(&model.Prediction{})
	switch {
	case err != nil:
	case w.parquet != nil:
		err = w.parquet.Close()
	case w.csv != nil:
		err = w.csv.Flush()
	case w.format == formatJSON && w.rows == 0:
		_, err = fmt.Fprintln(w.out, "[]")
	case w.format == formatJSON:
		_, err = fmt.Fprintln(w.out, "\n]")
	}
	if err == nil && w.lostIDs {
		_, err = fmt.Fprintln(warn, "lockstep: warning: the ids of the records are left out, because the first record has none; --format jsonl keeps them")
	}
	if err == nil && w.escaped > 0 {
		_, err = fmt.Fprintf(warn, "lockstep: warning: added a leading ' to %s that a spreadsheet would otherwise run as a formula; --verbatim or --format jsonl gives the exact text\n",
			display.Plural(w.escaped, "cell"))
	}
	return err
}

// topRows collects the n highest-ranking rows of prediction output. It holds at most 2n rows in memory.
type topRows struct {
	n    int
	rank func(*model.Prediction) float64
	rows []answer.Row
}

func (t *topRows) add(p model.Prediction, bad error) error {
	t.rows = append(t.rows, answer.Row{Prediction: &p, Err: bad})
	if len(t.rows)/2 >= t.n {
		t.rows = t.sorted()
	}
	return nil
}

// sorted returns the top n rows in descending order of rank. Rows with an error come last.
func (t *topRows) sorted() []answer.Row {
	rank := func(row answer.Row) float64 {
		if row.Err != nil {
			return math.Inf(-1)
		}
		return t.rank(row.Prediction)
	}
	slices.SortStableFunc(t.rows, func(a, b answer.Row) int { return cmp.Compare(rank(b), rank(a)) })
	return t.rows[:min(len(t.rows), t.n)]
}
