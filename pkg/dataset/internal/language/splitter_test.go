package language

import (
	"bufio"
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
)

func split(text string) (records []string, lines []int, err error) {
	s := splitter{src: &datafile.File{Name: "a.json"}, r: bufio.NewReader(strings.NewReader(text)), line: 1}
	err = s.records(func(record []byte, at place) error {
		records, lines = append(records, string(record)), append(lines, at.line)
		return nil
	})
	return records, lines, err
}

// checkSplit compares with encoding/json if text is an array of objects.
func checkSplit(t *testing.T, text string) {
	got, lines, err := split(text)
	var want []json.RawMessage
	if json.Unmarshal([]byte(text), &want) != nil || want == nil || slices.ContainsFunc(want, func(r json.RawMessage) bool { return r[0] != '{' }) {
		return
	}
	if err != nil || len(got) != len(want) {
		t.Fatalf("%q: %q, %v", text, got, err)
	}
	done := 0
	for i, record := range want {
		done += strings.Index(text[done:], string(record))
		if got[i] != string(record) || lines[i] != 1+strings.Count(text[:done], "\n") {
			t.Fatalf("%q: record %d is %q in line %d", text, i, got[i], lines[i])
		}
		done += len(record)
	}
}

func randomValue(r *rand.Rand, depth int) any {
	var text string
	for range r.IntN(6) {
		text += []string{`"`, `\`, "{", "}", "[", "]", ",", "\n", "é"}[r.IntN(9)]
	}
	switch kind := r.IntN(4); {
	case depth == 0, depth < 4 && kind == 0:
		return map[string]any{text: randomValue(r, depth+1), "b": randomValue(r, depth+1)}
	case depth < 4 && kind == 1:
		return []any{randomValue(r, depth+1), 1.5, nil}
	}
	return text
}

func TestArraysAreSplitAsByEncodingJSON(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 300 {
		records := make([]any, r.IntN(4))
		for i := range records {
			records[i] = randomValue(r, 0)
		}
		text, err := json.MarshalIndent(records, "", "\t")
		if err != nil {
			t.Fatal(err)
		}
		checkSplit(t, string(bytes.ReplaceAll(text, []byte("\n"), []byte([]string{"", "\n", "\r\n"}[i%3]))))
		if _, _, err := split(string(text[:1+r.IntN(len(text)-1)])); err == nil {
			t.Fatalf("a part of %s was accepted", text)
		}
	}
}

func TestSplitterErrors(t *testing.T) {
	for text, want := range map[string]string{
		"[{},\n1]":          "line 2: record 1: is not a JSON object",
		"[{}\n{}]":          `line 2: is not valid JSON: expected "," or "]" after record 0`,
		"[{}]\n[{}]":        "line 2: has more text",
		"[{},":              `ends before the "]"`,
		"[\n{\"a\": [":      "line 2: record 0: is not valid JSON: the file ends",
		"[{\"a\": \"b\n\"}": "line 1: is not valid JSON: a string does not end",
	} {
		if _, _, err := split(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	if records, lines, err := split("{\n}\n{\n}\n"); len(records) != 2 || lines[1] != 3 || err != nil {
		t.Errorf("indented objects: %q, %v, %v", records, lines, err)
	}
}

func FuzzSplitter(f *testing.F) {
	f.Add(`[{"a": "}\"\\", "b": [{}]},` + "\n{}]")
	f.Fuzz(checkSplit)
}
