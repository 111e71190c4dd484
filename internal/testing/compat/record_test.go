package compat

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

var record = flag.Bool("record", false, "replace the files in testdata, because this tree is a release")

// lostLines returns the lines that the last release recorded in a file, and that are missing from today's lines.
func lostLines(t *testing.T, file string, today []string) []string {
	t.Helper()
	today = slices.Compact(slices.Sorted(slices.Values(today)))
	if *record {
		noError(t, os.WriteFile(file, []byte(strings.Join(today, "\n")+"\n"), 0o600))
	}

	text, err := os.ReadFile(file)
	noError(t, err)
	recorded := strings.Split(strings.TrimSpace(string(text)), "\n")
	return slices.DeleteFunc(recorded, func(line string) bool { return slices.Contains(today, line) })
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
