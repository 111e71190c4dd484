package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// maxShownRecord is the width, in characters, at which the report cuts off a record. CSV and JSON have the whole record.
const maxShownRecord = 300

// errorList holds the flags with which `lockstep eval` lists a model's worst mistakes.
type errorList struct {
	n           int
	format, out string
	verbatim    bool
}

func (l *errorList) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.IntVar(&l.n, "errors", 0, "list this many of the worst mistakes, with their records")
	flags.StringVar(&l.format, "format", "", "print only the mistakes, as csv, json or jsonl")
	flags.StringVarP(&l.out, "out", "o", "", "file to write the mistakes to: .csv, .json or .jsonl")
	flags.BoolVar(&l.verbatim, "verbatim", false, "in CSV, do not put ' before text that a spreadsheet would evaluate as a formula")
	// A configuration file that sets these for other commands does not mean the list of mistakes.
	config.Rename(flags.Lookup("format"), "errors-format")
	config.Rename(flags.Lookup("out"), "errors-out")
}

// check validates the flags, and determines the format of the list. The format stays empty if the list is a part of
// the report.
func (l *errorList) check(asJSON bool, corpus string) error {
	if l.out != "" {
		l.format = cmp.Or(l.format, strings.TrimPrefix(strings.ToLower(filepath.Ext(l.out)), "."), l.out)
	}
	switch {
	case l.n < 0:
		return usererr.Usage(fmt.Errorf("--errors %d: the number of mistakes to list must not be negative", l.n))
	case l.n > 0 && corpus != "":
		return usererr.Usage(errors.New("--errors and --corpus cannot be combined: " +
			"--errors is for classification and regression models, and --corpus is for retrieval models"))
	case l.format == "":
		return nil
	case l.n == 0:
		return usererr.Usage(errors.New("--format and --out only apply to the list of mistakes; add --errors 20, or use --json for the metrics"))
	case !slices.Contains([]string{formatCSV, formatJSON, formatLines}, l.format):
		return usererr.Usage(fmt.Errorf("the mistakes cannot be written as %q; choose csv, json or jsonl, with --format or the file extension of --out", l.format))
	case asJSON && l.out == "":
		return usererr.Usage(errors.New("--json and --format cannot be combined. " +
			"Use --json to print the whole report, or --format to print only the wrong predictions"))
	}
	return nil
}

// replacesReport reports whether the list is all that the command prints.
func (l *errorList) replacesReport() bool { return l.format != "" && l.out == "" }

// run finds the mistakes. If the flags name a format or a file, it writes the mistakes and returns nil. Otherwise it
// returns them for the report.
func (l *errorList) run(ctx context.Context, out, warn io.Writer, m *opened) (mistakes, error) {
	if l.n == 0 {
		return nil, nil
	}
	records, err := m.labelledStream()
	if err != nil {
		return nil, err
	}
	first, err := m.Mistakes(ctx, records, l.n)
	if errors.Is(err, model.ErrNoMistakes) {
		return nil, usererr.Usage(usererr.Hint(err, "leave out --errors"))
	} else if err != nil {
		return nil, err
	}

	found := append(mistakes{*first}, first.Others...)
	switch {
	case l.format == "":
		return found, nil
	case l.out == "":
		return nil, l.write(display.Raw(out), warn, m, found)
	}
	if err := outfile.Replace(l.out, func(w io.Writer) error { return l.write(w, warn, m, found) }); err != nil {
		return nil, err
	}
	return nil, errorOf(fmt.Fprintf(warn, "wrote %s to %s\n", display.Plural(len(found.rows()), "mistake"), display.OneLine(l.out)))
}

// write writes the mistakes in the same way as `lockstep predict` writes predictions.
func (l *errorList) write(out, warn io.Writer, m *opened, found mistakes) error {
	w := &predictionWriter{out: out, format: l.format, verbatim: l.verbatim, layout: answer.Layout{Fields: found.fields(m.Model)}}
	err := w.begin(&model.Prediction{})
	for _, row := range found.rows() {
		if err == nil {
			err = w.writeRow(row)
		}
	}
	return errors.Join(err, w.close(warn))
}

// mistakes holds the worst mistakes for each target of a model.
type mistakes []model.Examination

// mistake is one row of the list.
type mistake struct {
	model.Case
	output string
}

func (found mistakes) rows() (rows []answer.Row) {
	for _, e := range found {
		for _, c := range e.Worst {
			rows = append(rows, answer.Row{Part: mistake{c, e.Output}})
		}
	}
	return rows
}

// fields returns the fields of the list. JSON nests a record's values in an object. A table gives each of them a
// column, whose name gets the suffix _input if the list itself uses that name.
func (found mistakes) fields(m *model.Model) (fields []answer.Field) {
	rows, taken := found.rows(), map[string]bool{}
	add := func(name string, in answer.Form, value func(mistake) any) {
		taken[name] = in != answer.JSON
		f := answer.Field{Name: name, In: in, Value: func(r answer.Row) any { return value(r.Part.(mistake)) }}
		// Leave out a field that no mistake has. Without any mistakes, the header shows all fields.
		if len(rows) == 0 || slices.ContainsFunc(rows, func(r answer.Row) bool { return f.Value(r) != nil }) {
			fields = append(fields, f)
		}
	}
	number := func(v *float64) any {
		if v == nil {
			return nil
		}
		return *v
	}
	add("line", 0, func(c mistake) any { return answer.If(c.Line > 0, c.Line) })
	add("file", 0, func(c mistake) any { return answer.If(c.File != "", c.File) })
	add("record", 0, func(c mistake) any { return answer.If(c.Line == 0 && c.File == "", c.Record) })
	add("output", 0, func(c mistake) any { return answer.If(len(found) > 1, c.output) })
	// An empty set of labels is a value too, which JSON would omit if it were a plain string.
	add("target", 0, func(c mistake) any { return text(c.Target) })
	add("predicted", 0, func(c mistake) any { return text(c.Predicted) })
	add("confidence", 0, func(c mistake) any { return number(c.Confidence) })
	add("difference", 0, func(c mistake) any { return number(c.Difference) })
	add("inputs", answer.JSON, func(c mistake) any {
		values := map[string]string{}
		for _, f := range c.Fields {
			values[f.Name] = f.Value
		}
		return answer.If(len(values) > 0, values)
	})

	for i, column := range m.Data().Fit.Columns {
		name := column.Name
		for taken[name] {
			name += "_input"
		}
		add(name, answer.Table, func(c mistake) any {
			if i >= len(c.Fields) {
				return nil
			}
			return c.Fields[i].Value
		})
	}
	return fields
}

// text is a string that is written even if it is empty.
type text string

// objects returns the mistakes for `eval --json`. It returns nil unless mistakes were asked for.
func (found mistakes) objects(m *model.Model) []answer.Object {
	if found == nil {
		return nil
	}
	objects, fields := []answer.Object{}, answer.Only(answer.JSON, found.fields(m))
	for _, row := range found.rows() {
		objects = append(objects, answer.Object{Fields: fields, Row: row})
	}
	return objects
}

// print prints the mistakes for people to read. Each has one line, and the record's values follow on another.
func (found mistakes) print(out io.Writer) error {
	for _, e := range found {
		heading := fmt.Sprintf("%s of %s records are wrong", display.Thousands(e.Wrong), display.Thousands(e.Records))
		switch {
		case len(e.Worst) > 0 && e.Worst[0].Confidence == nil:
			heading = "the largest errors:"
		case len(e.Worst) > 0:
			heading += "; the most confident mistakes:"
		}
		if len(found) > 1 {
			heading = e.Output + ": " + heading
		}

		lines := []string{"", heading}
		for _, c := range e.Worst {
			lines = append(lines, verdict(c))
			if len(c.Fields) > 0 {
				lines = append(lines, display.WrapLine("    "+recordText(c.Fields), display.TerminalWidth(out))...)
			}
		}
		if err := display.Lines(out, lines); err != nil {
			return err
		}
	}
	return nil
}

// verdict returns the location of a mistake, the true answer and the prediction.
func verdict(c model.Case) string {
	place := c.File
	if c.Line > 0 {
		place = strings.TrimSpace(fmt.Sprintf("%s line %d", c.File, c.Line))
	}
	place = cmp.Or(place, fmt.Sprint("record ", c.Record))

	line := fmt.Sprintf("%s  actual %s  predicted %s", place, cmp.Or(c.Target, "no label"), cmp.Or(c.Predicted, "no label"))
	if c.Confidence != nil {
		line += fmt.Sprintf("  (%.1f %%)", 100**c.Confidence)
	}
	return line
}

// recordText formats a record's values as one line. A record that is just a text needs no column name.
func recordText(fields []model.Field) string {
	var parts []string
	for _, f := range fields {
		value := strings.Join(strings.Fields(f.Value), " ")
		if len(fields) > 1 || !strings.Contains(value, " ") {
			value = f.Name + "=" + value
		}
		parts = append(parts, value)
	}
	line := strings.Join(parts, display.Gap)
	if short := display.Clip(line, maxShownRecord); short != line {
		return short + "…"
	}
	return line
}
