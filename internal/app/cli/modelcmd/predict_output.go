package modelcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// The formats of predictions.
const (
	formatText    = "text"    // one readable line per record
	formatCSV     = "csv"     // a table with column names
	formatJSON    = "json"    // one array
	formatLines   = "jsonl"   // JSON Lines: one object per record
	formatParquet = "parquet" // the table of formatCSV, with types
	formatArray   = "npy"     // one NumPy array
)

func formats() []string {
	return []string{formatText, formatCSV, formatJSON, formatLines, formatParquet, formatArray}
}

// predictionWriter writes predictions in one of the formats.
type predictionWriter struct {
	out      io.Writer
	format   string
	verbatim bool // cells that look like formulas are not escaped
	model    *model.Model
	request  answer.Request
	layout   answer.Layout

	form    answer.Form
	fields  []answer.Field // of the form; nil before the first row
	csv     *display.CSV
	parquet *parquetfile.Writer

	rows, escaped int  // the number of rows, and of cells that were escaped
	lostIDs       bool // a record has an id, but the table has no column for it
}

// lacksLogits reports whether the predictions are the logits of a language model, and the format is not JSON, which alone has them.
func (w *predictionWriter) lacksLogits() bool {
	return w.model.Writes() && !w.request.New && w.format != formatLines && w.format != formatJSON
}

// begin chooses the fields for the first prediction, and writes the names of a table's columns.
func (w *predictionWriter) begin(first *model.Prediction) (err error) {
	if w.fields != nil {
		return nil
	}
	w.request.Files, w.request.IDs = first.File != "", first.ID != ""
	if w.request.Files || w.request.IDs {
		w.layout = tasks.Layout(w.model, w.request)
	}
	if w.form = answer.JSON; w.format == formatCSV || w.format == formatParquet {
		w.form = answer.Table
	}
	switch w.fields = answer.Only(w.form, w.layout.Fields); w.format {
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

// write writes the rows of a prediction, or of the error of its record.
func (w *predictionWriter) write(p model.Prediction, bad error) error {
	err := w.begin(&p)
	w.lostIDs = w.lostIDs || p.ID != "" && !w.request.IDs && w.form == answer.Table
	for _, row := range w.layout.Rows(w.form, &p, bad) {
		if err == nil {
			err = w.writeRow(row)
		}
	}
	return err
}

func (w *predictionWriter) writeRow(row answer.Row) error {
	object := answer.Object{Fields: w.fields, Row: row}
	switch w.rows++; w.format {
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

// writeCSV puts an apostrophe before cells that a spreadsheet would evaluate, and writes them.
func (w *predictionWriter) writeCSV(cells []string) error {
	for i, cell := range cells {
		if !w.verbatim && outfile.IsFormula(cell) {
			cells[i] = "'" + cell
			w.escaped++
		}
	}
	return w.csv.Write(cells)
}

// close completes the output, and tells the user of escaped cells and lost ids.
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
		_, err = fmt.Fprintf(warn, "lockstep: warning: put ' before %s that a spreadsheet would evaluate; --verbatim or --format jsonl gives the exact text\n",
			display.Plural(w.escaped, "cell"))
	}
	return err
}

// topRows keeps the n records of the highest rank, in memory for 2n.
type topRows struct {
	n    int
	rank func(*model.Prediction) float64
	rows []answer.Row
}

func (t *topRows) add(p model.Prediction, bad error) error {
	if t.rows = append(t.rows, answer.Row{Prediction: &p, Err: bad}); len(t.rows)/2 >= t.n {
		t.rows = t.sorted()
	}
	return nil
}

// sorted returns the rows, the highest first. Those with an error come last.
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
