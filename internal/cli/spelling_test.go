package cli

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeThreeColumns writes t.csv, with the target y and a third column.
func writeThreeColumns(t *testing.T, name string, field func(row int) string) {
	t.Helper()
	var table strings.Builder
	fmt.Fprintf(&table, "x,y,%q\n", name)
	for i := range 200 {
		fmt.Fprintf(&table, "%d.5,%c,%q\n", i*7919%1009, "ab"[i*i%7%2], field(i))
	}
	if err := os.WriteFile("t.csv", []byte(table.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Package remedy tests the quoting with a real shell, and the Python client its own spelling.
func TestRemediesCanBePasted(t *testing.T) {
	tier.From(t, tier.CI)
	t.Chdir(t.TempDir())
	const automatic = "name: t\ndata: {train: t.csv, target: y}\n"
	const written = "name: t\ndata: {format: csv, train: t.csv, target: y, columns: {y: category}}\n" +
		"model: [dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 8\n"
	validate := func(job string, flags ...string) (string, error) {
		if err := os.WriteFile("job.yaml", []byte(job), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := typed(t, append([]string{"validate", "job.yaml"}, flags...)...)
		return fmt.Sprint(out, err), err
	}

	for _, c := range []struct {
		job, column string
		field       func(int) string
		path        string
	}{
		{automatic, "day", func(i int) string { return fmt.Sprintf("%02d/%02d/2024", 1+i%12, 1+i%11) }, "data.dates"},
		{written, "Owner's  price in $, with a name so long that the line would break", func(int) string { return "1" }, "data.columns.Owner"},
		{written, "a=b", func(i int) string { return fmt.Sprint(i) }, "data.columns."},
		{written + "schedule: plateau\nresolved: true\n", "z", func(i int) string { return fmt.Sprint(i % 9) }, "data.validation.fraction"},
	} {
		writeThreeColumns(t, c.column, c.field)
		find := func(prefix string, flags ...string) string {
			said, _ := validate(c.job, flags...)
			found := regexp.MustCompile("`(" + prefix + c.path + "[^`\n]*)`").FindStringSubmatch(said)
			if found == nil {
				t.Fatalf("no remedy for %s with the flags %q in:\n%s", c.path, flags, said)
			}
			return found[1]
		}

		line := find(`"?`)
		if said, err := validate(c.job + line + "\n"); err != nil || strings.Contains(said, line) {
			t.Errorf("with the line %s:\n%s", line, said)
		}

		flag := find("--set '?", "--set", "seed=1")
		override := strings.NewReplacer("--set ", "", `'\''`, "'", "'", "").Replace(flag)
		if said, err := validate(c.job, "--set", override); err != nil || strings.Contains(said, flag) {
			t.Errorf("with %s:\n%s", flag, said)
		}
	}
}
