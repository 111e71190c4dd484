// Package compat lets tests check that the current code is backward compatible with all releases. It covers the names
// of commands, flags and fields, and the messages between programs.
//
// A test lists the items that exist today, one per line. The corresponding list of each release, its baseline, is
// stored in testdata/released/COMMIT.txt. Items may be added, but removing one would break somebody's script, job file
// or program. `make record` adds the baselines of a new release.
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

// Check takes the list of items, such as flags or fields, that exist today. It fails the test for every item that some
// release had and that is missing from the list.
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
