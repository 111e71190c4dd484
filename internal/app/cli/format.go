package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/app/wrap"
)

// number formats a loss or metric with about four significant digits. NaN means undefined.
func number(v float64) string {
	switch a := math.Abs(v); {
	case math.IsNaN(v):
		return "undefined"
	case math.IsInf(v, 0):
		return strconv.FormatFloat(v, 'f', -1, 64)
	case a != 0 && a < 1e-3 || a >= 1e6:
		return strconv.FormatFloat(v, 'e', 3, 64)
	case a >= 1000:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case a >= 10:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
	return strconv.FormatFloat(v, 'f', 4, 64)
}

// throughput formats records per second. Large models process fewer than one. 0 means unknown.
func throughput(rate float64) string {
	switch {
	case !(rate > 0):
		return "-"
	case rate < 0.1:
		return fmt.Sprintf("%.2g", rate)
	case rate < 10:
		return fmt.Sprintf("%.2f", rate)
	}
	return thousands(int64(rate))
}

// percent formats a fraction of work. It says 100% only when all is done.
func percent(done float64) string { return fmt.Sprintf("%d%%", int(float64(100*done)+1e-9)) }

// thousands formats 1234567 as 1,234,567.
func thousands(n int64) string {
	digits := strconv.FormatInt(n, 10)
	sign := ""
	if n < 0 {
		sign, digits = "-", digits[1:]
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return sign + digits
}

func plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

// ago formats the time since t in one unit, such as 5m.
func ago(t *timestamppb.Timestamp, now time.Time) string {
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

// table writes rows in aligned columns; the first row is the heading. In a terminal the table is
// fitted to its width. Elsewhere each row stays on one line, for grep and awk.
func table(out io.Writer, rows [][]string) error {
	if width := terminalWidth(out); width > 0 && len(rows) > 0 {
		return printLines(out, wrap.Table(rows, width))
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		if _, err := fmt.Fprintln(w, strings.Join(row, "\t")); err != nil {
			return err
		}
	}
	return w.Flush()
}

// printText prints text and a line break. In a terminal, long lines are wrapped between words.
func printText(out io.Writer, text string) error {
	var lines []string
	for _, line := range strings.Split(text, "\n") {
		lines = append(lines, wrapLine(line, terminalWidth(out))...)
	}
	return printLines(out, lines)
}

// jsonLine writes v as JSON on one line.
func jsonLine(out io.Writer, v any) error {
	return json.NewEncoder(out).Encode(v)
}

// dash returns s, or "-" if s is empty.
func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// fieldsOf returns the fields of a record as name=value, in the order of its JSON form.
func fieldsOf(record any) ([]string, error) {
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
			f, _ := n.Float64() // a valid JSON number
			value = number(f)
		}
		pairs = append(pairs, fmt.Sprintf("%v=%v", name, value))
	}
	return pairs, nil
}
