package cli

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// answerTable writes answers as a CSV table.
type answerTable struct {
	place    string   // the column that locates a record: line, file or record
	keep     []string // the columns of --keep
	classes  []string // all classes; nil if the model predicts values
	top      int      // classes per row
	values   int      // values per row
	targets  bool     // the targets are known
	verbatim bool     // cells that look like formulas are not escaped

	csv     *csv.Writer // nil before the first row
	escaped int         // number of cells that were escaped
}

// names returns the names of the columns. The likeliest class is followed by the next ones or,
// if the user asked for all, by one probability per class in the order of the classes.
func (t *answerTable) names() []string {
	names := append([]string{t.place}, t.keep...)
	switch {
	case t.classes == nil && t.values == 1:
		names = append(names, "value")
	case t.classes == nil:
		for i := range t.values {
			names = append(names, fmt.Sprintf("value_%d", i+1))
		}
	default:
		names = append(names, "class", "probability")
		if t.all() {
			for _, class := range t.classes {
				names = append(names, "probability_"+class)
			}
			break
		}
		for i := 2; i <= t.top; i++ {
			names = append(names, fmt.Sprintf("class_%d", i), fmt.Sprintf("probability_%d", i))
		}
	}
	if t.targets {
		names = append(names, "target")
	}
	return append(names, "error")
}

func (t *answerTable) all() bool { return t.top == len(t.classes) }

// begin writes the names of the columns, if they are not written yet.
func (t *answerTable) begin(out io.Writer) error {
	if t.csv != nil {
		return nil
	}
	t.csv = csv.NewWriter(out)
	return t.writeRow(t.names())
}

// writeRow puts an apostrophe before cells that a spreadsheet would evaluate, and writes them.
func (t *answerTable) writeRow(cells []string) error {
	for i, cell := range cells {
		if !t.verbatim && isFormula(cell) {
			cells[i] = "'" + cell
			t.escaped++
		}
	}
	return t.csv.Write(cells)
}

// report tells the user of escaped cells.
func (t *answerTable) report(warn io.Writer) error {
	if t.escaped == 0 {
		return nil
	}
	_, err := fmt.Fprintf(warn, "lockstep: warning: put ' before %s that a spreadsheet would evaluate; --verbatim or --format jsonl gives the exact text\n",
		plural(t.escaped, "cell"))
	return err
}

// write writes a row.
func (t *answerTable) write(out io.Writer, a answer) error {
	if err := t.begin(out); err != nil {
		return err
	}
	row := []string{map[string]string{"line": strconv.Itoa(a.Line), "file": a.File, "record": strconv.FormatInt(a.Record, 10)}[t.place]}
	row = append(row, a.fields...)
	if a.Error == "" {
		row = append(row, t.cells(a)...)
	}
	for n := len(t.names()) - 1; len(row) < n; {
		row = append(row, "")
	}
	return t.writeRow(append(row, a.Error))
}

func (t *answerTable) close(out io.Writer) error {
	if err := t.begin(out); err != nil {
		return err
	}
	t.csv.Flush()
	return t.csv.Error()
}

// cells returns the cells with the prediction and the target.
func (t *answerTable) cells(a answer) []string {
	exact := func(v jobjson.Number) string { return strconv.FormatFloat(float64(v), 'g', -1, 64) }
	var row []string
	for _, v := range a.Values {
		row = append(row, exact(v))
	}
	if a.Probability != nil {
		row = append(row, a.Class, exact(*a.Probability))
		if t.all() {
			probabilities := map[string]jobjson.Number{}
			for _, c := range a.Classes {
				probabilities[c.Class] = c.Probability
			}
			for _, class := range t.classes {
				row = append(row, exact(probabilities[class]))
			}
		} else if t.top > 1 {
			for _, c := range a.Classes[1:] {
				row = append(row, c.Class, exact(c.Probability))
			}
		}
	}
	switch target := a.Target.(type) {
	case string:
		row = append(row, target)
	case []jobjson.Number:
		if len(target) == 1 {
			row = append(row, exact(target[0]))
		}
	}
	return row
}
