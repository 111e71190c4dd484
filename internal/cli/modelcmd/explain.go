package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"image/png"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// explaining holds the flags of `lockstep explain`.
type explaining struct {
	output string
	class  string
	limit  int
	top    int
	out    string
	asJSON bool
}

// NewExplain returns the `lockstep explain` command.
func NewExplain(r job.Reader) *cobra.Command {
	u := modelUse{job: jobfile.File{Reader: r}}
	var e explaining
	cmd := &cobra.Command{
		Use:   "explain MODEL [FILE | --records FILE | --job FILE]",
		Short: "Explain the predictions of a model",
		Long: `Attribute the predictions of a model to the columns of a table, words of a text, or
parts of an image.

--records FILE explains the predictions for new records. Each column or word gets its
effect on the prediction; together they are the difference from a neutral
baseline. For a class, effects change its log-odds against the other classes; for a
number, they have its unit. Cells are shown as in the file, and marked if they are
missing or unknown to the model. Images are written with --out: each record, and beside
it a Grad-CAM heat map, red where it supports the class. Of several outputs, --output
chooses one.

--job FILE, for models of tables, measures instead how much worse the model does on the
test data when the values of a column are shuffled.`,
		Example: `  lockstep explain housing.safetensors --records new.csv --limit 3
  lockstep explain spam.safetensors --records mails.csv --class spam
  lockstep explain clothes.safetensors --records photos --out why.png
  lockstep explain housing.safetensors --job examples/housing/job.yaml`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := u.takeArgs(cmd, args); err != nil {
				return err
			}
			if err := errors.Join(u.checkRecords(cmd), e.check()); err != nil {
				return err
			}
			u.input, u.outputs = cmd.InOrStdin(), outfile.Named("--out", e.out, outfile.PNG)
			m, err := u.open(cmd.Context())
			if err != nil {
				return err
			}
			defer m.Close()
			if u.records == "" && e.class == "" && e.output == "" && e.out == "" {
				tokens := slices.ContainsFunc(m.Plan().Input().AllFeatures(), func(f nn.Feature) bool { return f.Tokens > 0 })
				if _, err := m.Picture(); err != nil && !tokens {
					return e.columns(cmd.Context(), cmd.OutOrStdout(), m)
				}
			}
			return e.records(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr(), m)
		},
	}
	u.addFlags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&u.records, "records", "", "file of new records to explain; - reads standard input")
	flags.StringVar(&e.output, "output", "", "output to explain, for a model with several (default: the first)")
	flags.StringVar(&e.class, "class", "", "class to explain (default: the likeliest of each record)")
	flags.IntVar(&e.limit, "limit", 5, "stop after this many records; 0 for all")
	flags.IntVar(&e.top, "top", 10, "number of columns to print, the largest effects first; 0 for all")
	// Give the flag its own name in the environment and in configuration files. The predict command also has --top, but
	// accepts "all" as well as a number.
	config.Rename(flags.Lookup("top"), "top-columns")
	flags.StringVarP(&e.out, "out", "o", "", "image to write for models of images: why.png")
	cliflag.JSON(cmd, &e.asJSON)
	return cmd
}

func (e *explaining) check() error {
	if e.limit < 0 || e.top < 0 {
		return usererr.Usage(errors.New("--limit and --top must be positive numbers, or 0 for all"))
	}
	return nil
}

// explained is the explanation of one record, which `lockstep explain --json` prints as one line.
type explained struct {
	Record      int64            `json:"record"`
	Line        int              `json:"line,omitempty"`
	File        string           `json:"file,omitempty"`
	ID          string           `json:"id,omitempty"`
	Output      string           `json:"output,omitempty"`
	Class       string           `json:"class,omitempty"`
	Probability *jobjson.Number  `json:"probability,omitempty"`
	Values      []jobjson.Number `json:"values,omitempty"`
	Of          string           `json:"of,omitempty"` // Of is the class that is being explained. Positive effects favor it.
	Effects     []effect         `json:"effects,omitempty"`
	// Change is the sum of the effects. It equals the difference between this prediction and the prediction for a
	// neutral baseline.
	Change *jobjson.Number `json:"change,omitempty"`
	Map    *effectMap      `json:"map,omitempty"`
	Error  string          `json:"error,omitempty"`
}

type effect struct {
	Name    string         `json:"name"`
	Value   string         `json:"value,omitempty"`
	Effect  jobjson.Number `json:"effect"`
	Missing bool           `json:"missing,omitempty"`
	Unknown bool           `json:"unknown,omitempty"`
	// Column is the name of the text column that contains the word, if this is the effect of a single word. Otherwise
	// it is empty.
	Column string `json:"column,omitempty"`
}

type effectMap struct {
	Width   int              `json:"width"`
	Height  int              `json:"height"`
	Effects []jobjson.Number `json:"effects"` // Effects holds the heat map in row-major order.
}

// records explains the model's prediction for each input record, up to --limit.
func (e *explaining) records(ctx context.Context, out, warn io.Writer, m *opened) error {
	_, err := m.Picture()
	if pictures := err == nil; pictures && e.out == "" && !e.asJSON {
		return usererr.Usage(usererr.Hint(errors.New("--out is missing: the explanation of an image is a heat map, which must be written to a file"), "for example, add --out why.png"))
	} else if !pictures && e.out != "" {
		return usererr.Usage(fmt.Errorf("--out writes heat maps of images, but the input of %s is not an image; leave out --out", m.Name()))
	}
	stream, err := m.stream()
	if err != nil {
		return err
	}
	var c failures
	var drawn []*model.EffectMap
	done := 0
	for x, err := range m.ExplainOutput(ctx, stream, e.output, e.class) {
		var bad *model.RecordError
		if err != nil && !errors.As(err, &bad) {
			return usererr.Usage(err)
		}
		c.count(err)
		switch {
		case e.asJSON:
			err = display.JSONLine(out, newExplained(x, err))
		case err != nil:
			_, err = fmt.Fprintf(out, "%s  error: %v\n", display.OneLine(placeOf(x.Prediction)), err)
		case x.Map == nil:
			err = e.print(out, x, len(m.Data().Fit.Columns) > 1)
		default:
			_, err = fmt.Fprintln(out, display.OneLine(placeOf(x.Prediction)+display.Gap+predictionText(x)))
		}
		if err != nil {
			return err
		}
		if x.Map != nil {
			drawn = append(drawn, x.Map)
		}
		done++
		if done == e.limit {
			break
		}
	}
	if e.out != "" && len(drawn) > 0 {
		err = outfile.Replace(e.out, func(w io.Writer) error { return png.Encode(w, drawMaps(drawn)) })
	}
	return c.report(warn, err)
}

func placeOf(p model.Prediction) string { return answer.Row{Prediction: &p}.Where() }

func predictionText(x model.Explanation) string {
	p, _ := x.Output(x.OutputName)
	text := strings.TrimPrefix(p.Name+": ", ": ")
	if x.Of == "" {
		return text + display.Number(p.Values[0])
	}
	if p.Class == "" { // A multi-label classifier predicts no single class.
		return text + fmt.Sprintf("%s, explained for %s", labelsText(p.Labels), x.Of)
	}
	text += fmt.Sprintf("%s %.1f %%", p.Class, 100*p.Probability)
	if x.Of != p.Class {
		text += ", explained for " + x.Of
	}
	return text
}

func labelsText(labels []model.Class) string {
	var texts []string
	for _, l := range labels {
		texts = append(texts, fmt.Sprintf("%s %.1f %%", l.Name, 100*l.Probability))
	}
	return cmp.Or(strings.Join(texts, ", "), "no label")
}

func newExplained(x model.Explanation, err error) explained {
	p, _ := x.Output(x.OutputName)
	v := explained{Record: x.Record, Line: x.Line, File: x.File, ID: x.ID, Output: p.Name, Class: p.Class, Of: x.Of, Values: number.All(p.Values)}
	if err != nil {
		v.Error = err.Error()
		return v
	}
	if p.Class != "" {
		v.Probability = (*jobjson.Number)(&p.Probability)
	}
	if x.Map == nil {
		v.Change = (*jobjson.Number)(&x.Change)
	}
	for _, e := range x.Effects {
		v.Effects = append(v.Effects, effect{e.Name, e.Value, jobjson.Number(e.Size), e.Missing, e.Unknown, e.Column})
	}
	if x.Map != nil {
		v.Map = &effectMap{x.Map.Width, x.Map.Height, number.All(x.Map.Sizes)}
	}
	return v
}

// print prints the explanation of one record, which consists of effects. An effect is the contribution of a column or a
// word to the prediction. The effects of columns are drawn as bars, and on a terminal the effects of words are shown as
// colors. The last argument selects whether words are labeled with the name of their column.
func (e *explaining) print(out io.Writer, x model.Explanation, named bool) error {
	largest := 0.0
	for _, f := range x.Effects {
		largest = max(largest, math.Abs(f.Size))
	}
	fmt.Fprintln(out, display.OneLine(placeOf(x.Prediction)+display.Gap+predictionText(x)))
	sorted := slices.Clone(x.Effects)
	if display.IsTerminal(out) {
		sorted = printTexts(display.Raw(out), sorted, largest, named)
	}
	slices.SortStableFunc(sorted, func(a, b model.Effect) int { return cmp.Compare(math.Abs(b.Size), math.Abs(a.Size)) })
	if e.top > 0 {
		sorted = sorted[:min(e.top, len(sorted))]
	}
	var rows [][]string
	for _, f := range sorted {
		if named && f.Column != "" {
			f.Name, f.Value = f.Column, f.Name
		}
		size := display.Rounded(f.Size, 3)
		if !math.Signbit(f.Size) {
			size = "+" + size
		}
		rows = append(rows, []string{"  " + f.Name, marked(f.Value, f), size, bar(f.Size, largest)})
	}
	return errors.Join(display.Table(out, rows), errorOf(fmt.Fprintln(out)))
}

// printTexts prints each text of a record, and colors each word by its effect on the prediction. It returns the effects
// that it did not print, which belong to whole columns.
func printTexts(out io.Writer, effects []model.Effect, largest float64, named bool) (others []model.Effect) {
	for len(effects) > 0 {
		column, n := effects[0].Column, 1
		for n < len(effects) && effects[n].Column == column {
			n++
		}
		switch {
		case column == "":
			others = append(others, effects[:n]...)
		case named:
			fmt.Fprintf(out, "  %s: %s\n", display.OneLine(column), coloured(effects[:n], largest))
		default:
			fmt.Fprintf(out, "  %s\n", coloured(effects[:n], largest))
		}
		effects = effects[n:]
	}
	return others
}

// marked appends "(missing)" or "(unknown)" to the text of an input value, if the model received a placeholder instead
// of that value.
func marked(text string, e model.Effect) string {
	switch {
	case e.Missing:
		text += " (missing)"
	case e.Unknown:
		text += " (unknown)"
	}
	// Collapse white space, because a line break or tab would break the table.
	return strings.Join(strings.Fields(text), " ")
}

func errorOf(_ int, err error) error { return err }

// bar draws an input's effect on a prediction as a horizontal bar, which extends left for a negative effect and right
// for a positive one.
func bar(size, largest float64) string {
	const half = 12
	n := 0
	if largest > 0 {
		n = int(math.Round(half * math.Abs(size) / largest))
	}
	if size < 0 {
		return strings.Repeat(" ", half-n) + strings.Repeat("░", n) + "│"
	}
	return strings.Repeat(" ", half) + "│" + strings.Repeat("█", n)
}

// coloured formats words with a background color that shows each word's effect on the prediction: green for a positive
// effect and red for a negative one.
func coloured(words []model.Effect, largest float64) string {
	var b strings.Builder
	for _, w := range words {
		strength := 0
		if largest > 0 {
			strength = int(140 * math.Abs(w.Size) / largest)
		}
		red, green := 0, strength
		if w.Size < 0 {
			red, green = strength, 0
		}
		fmt.Fprintf(&b, "\x1b[48;2;%d;%d;0m%s\x1b[0m ", red, green, display.OneLine(marked(w.Name, w)))
	}
	return b.String()
}
