package onnx_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
)

// documentedOperators returns the operators in the tables of docs/reference/serving-and-export.md.
func documentedOperators(t *testing.T) (ops []string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/reference/serving-and-export.md")
	if err != nil {
		t.Fatal(err)
	}
	inTable, word := false, regexp.MustCompile(`\b[A-Z][A-Za-z]+`)
	for line := range strings.Lines(string(text)) {
		inTable = strings.HasSuffix(line, "| operators |\n") || inTable && strings.HasPrefix(line, "|")
		if inTable {
			ops = append(ops, word.FindAllString(line, -1)...)
		}
	}
	if len(ops) < 60 {
		t.Fatalf("found only %v", ops)
	}
	return slices.Compact(slices.Sorted(slices.Values(ops)))
}

// Every operator that the manual lists occurs in a graph that is imported, and whose outputs
// another test checks.
func TestDocumentedOperatorsAreImported(t *testing.T) {
	seen := map[string]bool{}
	record := func(file []byte) {
		m, err := onnx.Read(bytes.NewReader(file), onnx.Beside("testdata/none"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := importer.Import(m, nil); err == nil {
			for _, n := range m.Graph.GetNode() {
				seen[n.GetOpType()] = true
			}
		}
	}
	for _, n := range networks() {
		record(n.build(t).write(t))
	}
	for _, f := range foreignGraphs() {
		record(f.file(t))
	}
	programs, err := filepath.Glob("testdata/programs/*.onnx")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range programs {
		file, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		record(file)
	}
	for _, op := range documentedOperators(t) {
		if !seen[op] {
			t.Errorf("no test imports %s", op)
		}
	}
}
