// Package compat compares the present tree with the compatibility baselines of all releases,
// for tests: the names of commands, flags and fields, and the messages between programs.
//
// A test lists what there is today, one item per line, and keeps the list of each release in
// testdata/released/COMMIT.txt. Lines may be added; one that vanishes breaks somebody's script,
// job file or program. `make record` adds the lists of a new release.
package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var record = flag.String("record", "", "write the baseline of the release with this commit")

// Check fails for every line of a baseline that is not among the present ones.
func Check(t *testing.T, present []string) {
	t.Helper()
	dir := filepath.Join("testdata", "released")
	present = slices.Compact(slices.Sorted(slices.Values(present)))
	if *record != "" {
		if err := os.WriteFile(filepath.Join(dir, *record+".txt"), []byte(strings.Join(present, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	baselines, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if len(baselines) == 0 {
		t.Fatalf("no baseline in %s: %v", dir, err)
	}
	for _, file := range baselines {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimRight(line, "\r\n")
			if _, ok := slices.BinarySearch(present, line); !ok {
				t.Errorf("%s: users rely on %q, which is gone: bring it back, if need be as a deprecated alias", file, line)
			}
		}
	}
}
