package compat

import (
	"slices"
	"strings"
	"testing"
)

// The manual names the fields of a command's JSON output in plain sentences. So we record those JSON fields of the
// program that appear in a paragraph about --json, and check that list.
func TestDocumentedJSONFieldsStay(t *testing.T) {
	today := mentions(`json:"(\w+)`, joined(sources(t, "internal", ".go"))+joined(sources(t, "pkg", ".go")))
	if *record {
		paragraphs := slices.DeleteFunc(strings.Split(joined(manual(t, ".md")), "\n\n"), func(p string) bool {
			return !strings.Contains(p, "--json") || strings.Contains(p, "- `--json`") // The latter is a list of flags.
		})
		words := mentions(`(\w+)`, strings.Join(paragraphs, " "))
		today = slices.DeleteFunc(today, func(name string) bool { return !slices.Contains(words, name) })
	}

	for _, name := range lostLines(t, "testdata/json.txt", today) {
		t.Errorf("the manual of the last release shows the field %s in the output of --json, which no longer exists. Restore it", name)
	}
}
