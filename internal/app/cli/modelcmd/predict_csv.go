package modelcmd

import (
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// predictionTable writes predictions as a CSV or Parquet table.
type predictionTable struct {
	place    string   // the column that locates a record: line, file or record
	keep     []string // the columns of --keep
	outputs  []model.Output
	top      int            // classes per output, at most
	targets  bool           // the targets are known
	verbatim bool           // cells that look like formulas are not escaped
	forecast *forecastTable // nil unless rows name their series and time

	scores []parquetfile.Column // instead of outputs, for a model that finds anomalies

	typed bool // the table is Parquet
	files bool // lines belong to several files

	csv     *csv.Writer // nil before the first row
	parquet *parquetfile.Writer
	escaped int // number of cells that were escaped
}

// names returns the names of the columns.
func (t *predictionTable) names() []string {
	return t.forecast.names(t.recordNames(), t.places(), len(t.keep))
}

// places returns the number of columns that locate a record.
func (t *predictionTable) places() int {
	if t.files {
		return 2
	}
	return 1
}

// recordNames returns the columns of a record's prediction. Those of a named output begin with its name.
func (t *predictionTable) recordNames() []string {
	names := append([]string{t.place}, t.keep...)
	if t.files {
		names = append([]string{"file"}, names...)
	}
	for _, o := range t.outputs {
		for _, name := range t.outputNames(o) {
			if o.Name != "" {
				name = o.Name + "_" + name
			}
			names = append(names, name)
		}
	}
	for _, c := range t.scores {
		names = append(names, c.Name)
	}
	return append(names, "error")
}

// outputNames returns the columns of one output.
func (t *predictionTable) outputNames(o model.Output) []string {
	names := t.valueNames(o)
	if !o.Means {
		return names
	}
	n := o.Size / len(o.Quantiles)
	for i := range n {
		switch n {
		case 1:
			names = append(names, "mean")
		case len(o.Columns):
			names = append(names, "mean_"+o.Columns[i])
		default:
			names = append(names, fmt.Sprint("mean_", i+1))
		}
	}
	return names
}

// valueNames is outputNames without the means. The likeliest class is followed by the next ones
// or, if the user asked for all, by one probability per class in the order of the classes.
func (t *predictionTable) valueNames(o model.Output) (names []string) {
	each := func(prefix string, suffixes []string) {
		for _, s := range suffixes {
			names = append(names, prefix+s)
		}
	}
	switch {
	case o.Recommends:
		return []string{"user", "rank", "item", "score", "popular"}
	case o.Tags != nil:
		return []string{"text", "tag", "start", "end", "probability"}
	case o.Classes != nil && t.top >= len(o.Classes):
		names = []string{"class", "probability"}
		each("probability_", o.Classes)
	case o.Classes != nil:
		names = []string{"class", "probability"}
		for i := 2; i <= t.top; i++ {
			names = append(names, fmt.Sprintf("class_%d", i), fmt.Sprintf("probability_%d", i))
		}
	case o.Labels != nil:
		names = []string{"labels"}
		if each("probability_", o.Labels); t.targets {
			each("target_", o.Labels)
		}
		return names
	case o.Quantiles != nil && o.Size == len(o.Quantiles):
		each("quantile", levelNames(o, ""))
	case o.Quantiles != nil && o.Size == len(o.Quantiles)*len(o.Columns):
		if each("quantile", levelNames(o, o.Columns...)); t.targets {
			each("target_", o.Columns)
		}
		return names
	case o.Size == 1:
		names = []string{"value"}
	case o.Size == len(o.Columns):
		if each("value_", o.Columns); t.targets {
			each("target_", o.Columns)
		}
		return names
	default:
		for i := range o.Size {
			names = append(names, fmt.Sprintf("value_%d", i+1))
		}
	}
	if t.targets {
		names = append(names, "target")
	}
	return names
}

// levelNames returns "_0.1_COLUMN" for every column and quantile of an output; a column may be empty.
func levelNames(o model.Output, columns ...string) (names []string) {
	for _, column := range columns {
		for _, level := range o.Quantiles {
			names = append(names, strings.TrimSuffix(fmt.Sprintf("_%v_%s", level, column), "_"))
		}
	}
	return names
}

// begin writes the names of the columns, if they are not written yet.
func (t *predictionTable) begin(out io.Writer) error {
	if t.csv != nil || t.parquet != nil {
		return nil
	}
	if t.typed {
		var err error
		t.parquet, err = parquetfile.NewWriter(out, t.columns())
		return err
	}
	t.csv = csv.NewWriter(out)
	return t.writeRow(t.names())
}

// columns returns the columns with their types. Kept columns and classes are integers or numbers
// if all their values are.
func (t *predictionTable) columns() (columns []parquetfile.Column) {
	types := map[string]parquetfile.Type{"file": parquetfile.Text, "error": parquetfile.Text}
	for _, o := range t.outputs {
		for _, name := range t.outputNames(o) {
			kind := parquetfile.Float
			if o.Classes != nil && !strings.HasPrefix(name, "probability") {
				kind = parquetfile.TypeOf(o.Classes)
			}
			if o.Tags != nil && name != "probability" {
				kind = map[string]parquetfile.Type{"text": parquetfile.Text, "tag": parquetfile.Text, "start": parquetfile.Integer, "end": parquetfile.Integer}[name]
			}
			if o.Recommends && name != "score" {
				kind = map[string]parquetfile.Type{"user": parquetfile.Text, "rank": parquetfile.Integer, "item": parquetfile.Text, "popular": parquetfile.Text}[name]
			}
			if o.Name != "" {
				name = o.Name + "_" + name
			}
			types[name] = kind
		}
	}
	for _, c := range t.scores {
		types[c.Name] = c.Type
	}
	if t.forecast != nil {
		for _, name := range t.forecast.valueNames() {
			types[name] = parquetfile.Float
		}
	}
	for _, name := range t.names() {
		columns = append(columns, parquetfile.Column{Name: name, Type: types[name]})
	}
	return columns
}

// writeRow puts an apostrophe before cells that a spreadsheet would evaluate, and writes them.
func (t *predictionTable) writeRow(cells []string) error {
	if t.typed {
		return t.parquet.Write(cells)
	}
	for i, cell := range cells {
		if !t.verbatim && outfile.IsFormula(cell) {
			cells[i] = "'" + cell
			t.escaped++
		}
	}
	return t.csv.Write(cells)
}

// report tells the user of escaped cells.
func (t *predictionTable) report(warn io.Writer) error {
	if t.escaped == 0 {
		return nil
	}
	_, err := fmt.Fprintf(warn, "lockstep: warning: put ' before %s that a spreadsheet would evaluate; --verbatim or --format jsonl gives the exact text\n",
		display.Plural(t.escaped, "cell"))
	return err
}

// write writes a row.
func (t *predictionTable) write(out io.Writer, a predictionView) error {
	if t.csv == nil && t.parquet == nil {
		t.files = t.place == "line" && a.File != ""
	}
	if err := t.begin(out); err != nil {
		return err
	}
	row := []string{map[string]string{"line": strconv.Itoa(a.Line), "file": a.File, "record": strconv.FormatInt(a.Record, 10)}[t.place]}
	if t.files {
		row = append([]string{a.File}, row...)
	}
	row = slices.Concat(row, a.fields, a.span.cells(), a.itemsView.cells(), a.anomalyView.cells())
	for i, p := range a.all {
		row = append(row, t.cells(t.outputs[i], p)...)
	}
	for n := len(t.recordNames()) - 1; len(row) < n; {
		row = append(row, "")
	}
	return t.writeRow(a.arranged(append(row, a.Error), t.places(), len(t.keep)))
}

func (t *predictionTable) close(out io.Writer) error {
	if err := t.begin(out); err != nil {
		return err
	}
	if t.typed {
		return t.parquet.Close()
	}
	t.csv.Flush()
	return t.csv.Error()
}

// cells returns the cells of one output: its prediction and its target.
func (t *predictionTable) cells(o model.Output, a predicted) []string {
	exact := func(v jobjson.Number) string { return strconv.FormatFloat(float64(v), 'g', -1, 64) }
	var row []string
	if o.Labels != nil {
		var names []string
		for _, c := range a.Labels {
			names = append(names, c.Class)
		}
		row = append(row, strings.Join(names, "|"))
	}
	for _, v := range a.Values {
		row = append(row, exact(v))
	}
	if a.Probability != nil {
		row = append(row, a.Class, exact(*a.Probability))
		if t.top >= len(o.Classes) {
			probabilities := map[string]jobjson.Number{}
			for _, c := range a.Classes {
				probabilities[c.Class] = c.Probability
			}
			for _, class := range o.Classes {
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
		if len(target) == 1 || len(target) == len(o.Columns) || o.Labels != nil {
			for _, v := range target {
				row = append(row, exact(v))
			}
		}
	}
	row = append(row, make([]string, max(len(t.outputNames(o))-len(a.Means)-len(row), 0))...)
	for _, v := range a.Means {
		row = append(row, exact(v))
	}
	return row
}
