// Package display formats numbers, tables and progress bars. On a terminal, output is fitted to the terminal's width
// and bars are redrawn in place. Any other writer gets plain lines, for logs and scripts.
//
// Text that comes from jobs, data or clusters must not be able to control the terminal. Commands therefore print
// through [Escaping], and use [Raw] only where the exact bytes matter. An escaping writer cannot distinguish the line
// breaks in untrusted text from our own, so it passes them all through. [Table], [Lines] and [Redraw] escape line
// breaks themselves, and other code must call [OneLine].
package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
)

// Number formats a number for human readers.
func Number(v float64) string { return number.Text(v) }

// Rounded formats a number with the given number of significant digits. It does not round away digits before the
// decimal point unless the magnitude exceeds 1e12.
func Rounded(v float64, digits int) string {
	if text := fmt.Sprintf("%.*g", digits, v); !strings.Contains(text, "e+") || v > 1e12 || v < -1e12 {
		return text
	}
	return fmt.Sprintf("%.0f", v)
}

// Throughput formats a rate in records per second. Low rates keep their decimals, because a large model may process
// less than one record per second. A rate of 0 is unknown, and is shown as "-".
func Throughput(rate float64) string {
	switch {
	case !(rate > 0):
		return "-"
	case rate < 0.1:
		return fmt.Sprintf("%.2g", rate)
	case rate < 10:
		return fmt.Sprintf("%.2f", rate)
	}
	return Thousands(int64(rate))
}

// Percent formats a fraction as a percentage. It rounds down, so that unfinished work is not shown as 100%.
func Percent(done float64) string { return fmt.Sprintf("%d%%", int(float64(100*done)+1e-9)) }

// Thousands formats 1234567 as 1,234,567.
func Thousands(n int64) string { return number.Thousands(n) }

// Plural returns a count with its noun: 1 worker, 2 workers.
func Plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

// Count is like [Plural] for counts that may be large, or nouns with an irregular plural: 1 query, 1,200 queries.
func Count(n int64, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return Thousands(n) + " " + plural
}

// Ago formats the time since t in one unit, such as 5m.
func Ago(t *timestamppb.Timestamp, now time.Time) string {
	if t == nil {
		return "-"
	}
	d := now.Sub(t.AsTime())
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(int(d.Seconds()), 0))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

// Table writes rows in aligned columns; the first row is the heading. In a terminal the table is
// fitted to its width. Elsewhere each row stays on one line, for grep and awk.
func Table(out io.Writer, rows [][]string) error {
	rows = slices.Clone(rows)
	for i, row := range rows {
		rows[i] = oneLineEach(row)
	}
	if width := TerminalWidth(out); width > 0 && len(rows) > 0 {
		return Lines(out, wrap.Table(rows, width))
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		if _, err := fmt.Fprintln(w, strings.Join(row, "\t")); err != nil {
			return err
		}
	}
	return w.Flush()
}

// Text prints text and a line break. In a terminal, long lines are wrapped between words.
func Text(out io.Writer, text string) error {
	var lines []string
	for _, line := range strings.Split(text, "\n") {
		lines = append(lines, WrapLine(OneLine(line), TerminalWidth(out))...)
	}
	return Lines(out, lines)
}

// JSONLine writes v as JSON on one line.
func JSONLine(out io.Writer, v any) error {
	return json.NewEncoder(Raw(out)).Encode(v)
}

// Dash returns s, or "-" if s is empty.
func Dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// FieldsOf formats the fields of a struct as name=value strings, with the names and the order of its JSON encoding.
func FieldsOf(record any) ([]string, error) {
	text, err := json.Marshal(record)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return []string{string(text)}, err
	}
	var pairs []string
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return nil, err
		}
		var value any
		if err := d.Decode(&value); err != nil {
			return nil, err
		}
		if n, ok := value.(json.Number); ok && strings.ContainsAny(n.String(), ".e") {
			f, _ := n.Float64() // Ignore the error, because the decoder has already validated the number.
			value = Number(f)
		}
		pairs = append(pairs, fmt.Sprintf("%v=%v", name, value))
	}
	return pairs, nil
}

// MaxListed is the maximum number of classes in a printed list.
const MaxListed = 32

// Shape formats the shape of a record, such as 28x28x1.
func Shape(dims []int) string {
	words := make([]string, len(dims))
	for i, d := range dims {
		words[i] = fmt.Sprint(d)
	}
	return Dash(strings.Join(words, "x"))
}

// Roughly formats an estimated number of seconds in one unit, with about two significant digits.
func Roughly(seconds float64) string { return number.Roughly(seconds) }

// MetricTexts formats each metric as "NAME VALUE", preceded by the given prefix. The results are sorted by name.
func MetricTexts(prefix string, metrics map[string]float64) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		out = append(out, prefix+name+" "+Number(metrics[name]))
	}
	return out
}
