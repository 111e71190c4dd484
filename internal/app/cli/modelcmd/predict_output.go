package modelcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// The formats of predictions.
const (
	formatText    = "text"    // one readable line per record
	formatCSV     = "csv"     // a table with column names
	formatJSON    = "json"    // one array
	formatLines   = "jsonl"   // JSON Lines: one object per record
	formatParquet = "parquet" // the table of formatCSV, with types
)

func formats() []string {
	return []string{formatText, formatCSV, formatJSON, formatLines, formatParquet}
}

// predictionView is the JSON form of a prediction. It has a class, values, outputs or an error.
type predictionView struct {
	Record int64             `json:"record"`         // the record's number in the file, from 0
	Line   int               `json:"line,omitempty"` // for tables
	File   string            `json:"file,omitempty"` // for images, and tables of several files
	Kept   map[string]string `json:"kept,omitempty"` // the columns of --keep
	forecastView
	predicted
	taggingView
	itemsView
	anomalyView
	Outputs map[string]predicted `json:"outputs,omitempty"` // if the job lists outputs
	Error   string               `json:"error,omitempty"`

	fields []string    // the values of Kept, in the order of --keep
	all    []predicted // in the order of the model's outputs
}

// predicted is the JSON form of what one output predicts.
type predicted struct {
	Class       string           `json:"class,omitempty"`
	Probability *jobjson.Number  `json:"probability,omitempty"`
	Classes     []likely         `json:"classes,omitempty"` // the classes of --top, likeliest first
	Values      []jobjson.Number `json:"values,omitempty"`
	Labels      []likely         `json:"labels,omitzero"`     // of a multi-label target, those that are likely
	Quantiles   []float64        `json:"quantiles,omitempty"` // the levels that Values has for every number of the target
	Means       []jobjson.Number `json:"means,omitempty"`
	Target      any              `json:"target,omitempty"`

	name string
}

// likely is a class with its probability.
type likely struct {
	Class       string         `json:"class"`
	Probability jobjson.Number `json:"probability"`
}

// newPredictionView returns the view of a prediction with its top likeliest classes, or for err if
// the record has an error.
func newPredictionView(p model.Prediction, err error, keep []string, top int) predictionView {
	a := predictionView{Record: p.Record, Line: p.Line, File: p.File, fields: p.Kept}
	for i, field := range p.Kept {
		if a.Kept == nil {
			a.Kept = map[string]string{}
		}
		a.Kept[keep[i]] = field
	}
	switch {
	case err != nil:
		a.Error = err.Error()
	case p.Anomaly != nil:
		a.anomalyView = newAnomalyView(p.Anomaly)
	case p.Words != nil:
		a.taggingView = newTaggingView(p)
	case p.Items != nil:
		a.itemsView = newItemsView(p, top)
	case p.Outputs == nil:
		only, _ := p.Output("")
		a.predicted = newPredicted(only, top)
		a.all = []predicted{a.predicted}
	default:
		a.Outputs = map[string]predicted{}
		for _, o := range p.Outputs {
			a.Outputs[o.Name] = newPredicted(o, top)
			a.all = append(a.all, a.Outputs[o.Name])
		}
	}
	return a
}

func newPredicted(p model.OutputPrediction, top int) predicted {
	a := predicted{name: p.Name, Quantiles: p.Quantiles, Means: numbers64(p.Means)}
	switch {
	case p.Classes != nil:
		probability := jobjson.Number(p.Probability)
		a.Class, a.Probability = p.Class, &probability
		for _, c := range p.Top(top) {
			a.Classes = append(a.Classes, likely{c.Name, jobjson.Number(c.Probability)})
		}
		if p.TargetClass != "" {
			a.Target = p.TargetClass
		}
	default:
		if a.Values = numbers64(p.Values); p.Labels != nil {
			a.Labels = []likely{}
		}
		for _, c := range p.Labels {
			a.Labels = append(a.Labels, likely{c.Name, jobjson.Number(c.Probability)})
		}
		if p.TargetValues != nil {
			a.Target = numbers64(p.TargetValues)
		}
	}
	return a
}

func numbers64(v []float64) []jobjson.Number {
	out := make([]jobjson.Number, len(v))
	for i, x := range v {
		out[i] = jobjson.Number(x)
	}
	return out
}

// text returns the prediction as a readable line.
func (a predictionView) text() string {
	words := []string{fmt.Sprintf("record %d", a.Record)}
	switch {
	case a.File != "" && a.Line > 0:
		words[0] = fmt.Sprintf("%s line %d", a.File, a.Line)
	case a.File != "":
		words[0] = a.File
	case a.Line > 0:
		words[0] = fmt.Sprintf("line %d", a.Line)
	}
	words = append(words, a.fields...)
	if a.Error != "" {
		words = append(words, "error: "+a.Error)
	}
	words = slices.Concat(words, a.taggingView.text(), a.itemsView.text(), a.anomalyView.text())
	for _, p := range a.all {
		words = append(words, p.words()...)
	}
	return strings.Join(a.located(words), display.Gap)
}

func (a predicted) words() (words []string) {
	if a.name != "" {
		words = append(words, a.name+":")
	}
	percent := func(p jobjson.Number) string { return fmt.Sprintf("(%.1f %%)", 100*float64(p)) }
	switch {
	case a.Labels != nil && len(a.Labels) == 0:
		return append(words, "no label")
	case a.Labels != nil:
		for _, c := range a.Labels {
			words = append(words, c.Class, percent(c.Probability))
		}
		return words
	case a.Classes != nil:
		for _, c := range a.Classes {
			words = append(words, c.Class, percent(c.Probability))
		}
	case a.Probability != nil:
		words = append(words, a.Class, percent(*a.Probability))
	}
	for i, v := range a.Values {
		if words = append(words, display.Number(float64(v))); a.Quantiles != nil {
			words[len(words)-1] = fmt.Sprintf("q%v %s", a.Quantiles[i%len(a.Quantiles)], words[len(words)-1])
		}
	}
	for _, v := range a.Means {
		words = append(words, "mean "+display.Number(float64(v)))
	}
	switch target := a.Target.(type) {
	case string:
		if target != a.Class {
			words = append(words, "is "+target)
		}
	case []jobjson.Number:
		if len(target) == 1 {
			words = append(words, "is "+display.Number(float64(target[0])))
		}
	}
	return words
}

// predictionWriter writes predictions in one of the formats.
type predictionWriter struct {
	out    io.Writer
	format string
	table  predictionTable
	count  int
}

func (w *predictionWriter) write(a predictionView) error {
	w.count++
	switch w.format {
	case formatCSV, formatParquet:
		return w.table.writeAll(w.out, a)
	case formatLines:
		return display.JSONLine(w.out, a)
	case formatJSON:
		text, err := json.Marshal(a)
		if err != nil {
			return err
		}
		before := ",\n"
		if w.count == 1 {
			before = "[\n"
		}
		_, err = fmt.Fprintf(w.out, "%s%s", before, text)
		return err
	}
	_, err := fmt.Fprintln(w.out, a.text())
	return err
}

// close completes the output.
func (w *predictionWriter) close() error {
	switch w.format {
	case formatCSV, formatParquet:
		return w.table.close(w.out)
	case formatJSON:
	default:
		return nil
	}
	end := "\n]"
	if w.count == 0 {
		end = "[]"
	}
	_, err := fmt.Fprintln(w.out, end)
	return err
}
