package textfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
)

func splitList(text string) (records []string, lines []int, err error) {
	for l := newJSONList(strings.NewReader(text)); ; {
		record, err := l.next()
		if err == io.EOF {
			return records, lines, nil
		} else if err != nil {
			return records, lines, err
		}
		records, lines = append(records, string(record)), append(lines, l.start)
	}
}

// checkSplit compares with encoding/json if text is an array.
func checkSplit(t *testing.T, text string) {
	got, lines, err := splitList(text)
	var want []json.RawMessage
	if json.Unmarshal([]byte(text), &want) != nil || want == nil {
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
			records[i] = randomValue(r, i)
		}
		text, err := json.MarshalIndent(records, "", "\t")
		if err != nil {
			t.Fatal(err)
		}
		checkSplit(t, string(bytes.ReplaceAll(text, []byte("\n"), []byte([]string{"", "\n", "\r\n"}[i%3]))))
		if _, _, err := splitList(string(text[:1+r.IntN(len(text)-1)])); err == nil {
			t.Fatalf("a part of %s was accepted", text)
		}
	}
}

func TestListErrors(t *testing.T) {
	for text, want := range map[string]string{
		"[{}\n{}]":          `line 2: expected "," or "]"`,
		"[{}]\n[{}]":        "line 2: more text follows",
		"[{},":              "line 1: unexpected end",
		"[\n{\"a\": [":      "line 2: unexpected end",
		"[{\"a\": \"b\n\"}": "line 1: a string does not end",
	} {
		if _, _, err := splitList(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	if records, lines, err := splitList("{\n}\n{\n}\n"); len(records) != 2 || lines[1] != 3 || err != nil {
		t.Errorf("indented objects: %q, %v, %v", records, lines, err)
	}
}

func TestLayoutsOfRecords(t *testing.T) {
	for text, want := range map[string]string{
		" \n":                             "",
		"[{},\n{\"a\": NaN},]":            `1{} 2{"a": null} `,
		"{\"a\": 1\n{}":                   `1{"a": 1 2{} `,
		"{\"rows\": [\n{}\n]}":            "0{} ",
		`{"a": [{"b": 1}], "rows": [[]]}`: `1{"a": [{"b": 1}], "rows": [[]]} `,
	} {
		var got string
		s, err := NewJSONRecords(opener(text), JSONOptions{Columns: []string{"a", "c"}, AnyColumn: true})
		for err == nil {
			var record []byte
			if record, err = s.Next(); err == nil {
				got += fmt.Sprintf("%d%s ", s.Line(), record)
			}
		}
		if got != want || err != io.EOF {
			t.Errorf("%q gives %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestListsAreStreamed(t *testing.T) {
	text := "[\n" + strings.Repeat(`{"a": 1},`+"\n", 100_000) + "{}]"
	var r *strings.Reader
	s, err := NewJSONRecords(func() (io.Reader, error) { r = strings.NewReader(text); return r, nil }, JSONOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if record, err := s.Next(); string(record) != `{"a": 1}` || err != nil || len(text)-r.Len() > bufferSize {
		t.Errorf("got %s, %v after %d bytes", record, err, len(text)-r.Len())
	}
}

func FuzzJSONList(f *testing.F) {
	f.Add(`[{"a": "}\"\\", "b": [{}]},` + "\n{}]")
	f.Fuzz(checkSplit)
}
