package cli

import (
	"fmt"
	"strings"
	"testing"
)

// Names and values of a table stay text for people, and keep their bytes for programs.
func TestTextOfDataStaysText(t *testing.T) {
	const text = "a\x1b[2J\u009b\nforged"
	t.Chdir(t.TempDir())
	table := fmt.Sprintf("x,\"%s\",\"%[1]s 2\",y\n", text)
	for i := range 40 {
		table += fmt.Sprintf("%d,1,%d,\"%s%d\"\n", i%7, i%2, text, i%2)
	}
	write(t, "t.csv", table)
	write(t, "job.yaml", `{name: t, data: {format: csv, train: t.csv, target: y, columns: {y: category}}, model: [{dense: {units: 2}}],
  loss: cross_entropy, optimizer: sgd, epochs: 1, global_batch: 4, lanes: 1}`)
	use := " " + begin(t, "job.yaml") + " --job job.yaml --data train"
	for _, line := range []string{"data t.csv --target y", "data job.yaml", "validate job.yaml", "init t.csv --target y --out auto.yaml", "data auto.yaml",
		"predict" + use, "predict --tally" + use, "eval" + use, "explain" + use} {
		out, err := typed(t, strings.Fields(line)...)
		if err != nil || !strings.Contains(out, `a\x1b[2J\u009b`) || strings.ContainsAny(out, "\x1b\u009b") || strings.Contains(out, "\nforged") {
			t.Errorf("lockstep %s prints %q, %v", line, out, err)
		}
	}
	const inJSON = "a\\u001b[2J\u009b\\nforged"
	for line, want := range map[string]string{
		"predict --format csv" + use: text, "predict --format json" + use: inJSON, "predict --format parquet" + use: "\x00", "data t.csv --json": inJSON,
	} {
		if out, err := typed(t, strings.Fields(line)...); err != nil || !strings.Contains(out, want) {
			t.Errorf("lockstep %s prints %q, %v; want %q in it", line, out, err, want)
		}
	}
}
