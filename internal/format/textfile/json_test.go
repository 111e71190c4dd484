package textfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func opener(text string) func() (io.Reader, error) {
	return func() (io.Reader, error) { return strings.NewReader(text), nil }
}

// jsonRowsOf returns the names and rows of a document, one per line.
func jsonRowsOf(t *testing.T, text string, o JSONOptions) string {
	t.Helper()
	s, err := NewJSONRows(opener(text), o)
	if err != nil {
		return err.Error()
	}
	s.Null = "-"
	out := []string{strings.Join(s.Names(), "|")}
	for {
		fields, err := s.Next()
		if err == io.EOF {
			return strings.Join(out, "\n")
		}
		line := fmt.Sprint(s.Line(), " ", strings.Join(fields, "|"))
		if err != nil {
			line = err.Error()
		}
		out = append(out, line)
	}
}

func TestJSONRows(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": 1.50, "b": "x, y"}` + "\n\n" + `{"b": null, "c": true}`:     "a|b|c\n1 1.50|x, y|-\n3 -|-|true",
		`{"a": 1}` + "\n{broken\n" + `{"a": 2}`:                            "a\n1 1\nline 2 is not valid JSON\n3 2",
		"[1, \"a\"]\n[2, \"b\"]":                                           "\n1 1|a\n2 2|b",
		`[{"b": 1, "a": 2}, {"a": 3}]`:                                     "b|a\n0 1|2\n0 -|3",
		"[\n  [1, 2],\n  [3, 4]\n]":                                        "\n0 1|2\n0 3|4",
		`{"train": [[1], [2]], "test": [[3]], "about": "numbers"}`:         "\n0 1\n0 2",
		`{"records": [{"a": "é"}], "version": 1}`:                          "a\n0 é",
		`{"a": 1, "b": [2, 3]}`:                                            "a|b\n0 1|[2, 3]",
		`{"a": NaN, "b": "\"NaN"}` + "\n" + `{"a": -Infinity, "b": [NaN]}`: "a|b\n1 -|\"NaN\n2 -inf|[null]",
		"[[NaN,\nInfinity]]":                                               "\n0 -|inf",
		`[]`:                                                               "",
		`[{"a": 1}`:                                                        "is not valid JSON: line 1: unexpected end of JSON input",
		"{\n\"a\": 1}\n{\n\"a\": 2}":                                       "a\n0 1\n0 2",
	} {
		if got := jsonRowsOf(t, text, JSONOptions{List: "train"}); got != want {
			t.Errorf("%s\ngives %q\nwant  %q", text, got, want)
		}
	}
}

func TestJSONRowsThatAreNotATable(t *testing.T) {
	for text, want := range map[string]string{
		`{"one": [[1]], "two": [[2]]}`: `^.*several lists.*\(one, two\).* train\b.*separate file$`,
		`{"a": 1}` + "\n[2]":           "^a\n1 1\nline 2 " + ErrJSON.Error() + ".*not an object.*$",
		"[1]\n2":                       "^\n1 1\nline 2 " + ErrJSON.Error() + ".*not a list.*$",
	} {
		if got := jsonRowsOf(t, text, JSONOptions{List: "train"}); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s\ngives %q\nwant a match of %q", text, got, want)
		}
	}
}

func TestRecordsOfAnObject(t *testing.T) {
	const table = "a|b\n0 1|2\n0 3|4"
	for _, c := range []struct{ text, columns, want string }{
		{`{"a": {"7": 1, "5": 3}, "b": {"7": 2, "5": 4}}`, "", table},
		{`{"a": {"0": 1}, "b": {"0": 2}}`, "A b", "a|b\n0 1|2"},
		{`{"a": {"0": 1, "1": 3}}`, "a", "a\n0 1\n0 3"},
		{`{"a": {"0": {"c": 1}}, "b": {"0": 2}}`, "a.c", "a|b\n0 {\"c\": 1}|2"},
		{`{"7": {"a": 1, "b": 2}, "5": {"b": 4, "a": 3}}`, "", table},
		{`{"ann": {"a": 1, "b": 2}, "bob": {"a": 3, "b": 4}}`, "b", table},
		{`{"a": "export", "rows": [{"A": 1}]}`, "a", "a|rows\n0 export|[{\"A\": 1}]"},
		{`{"a": "export", "rows": [{"a": 1, "b": 2}, {"a": 3, "b": 4}]}`, "a b c", table},
		{`{"a": "export", "rows": [[1, 2]]}`, "a b", "\n0 1|2"},

		// Each of these is one record.
		{`{"a": {"c": 1}, "b": {"c": 2}}`, "", "a|b\n" + `0 {"c": 1}|{"c": 2}`},
		{`{"a": {"c": 1}, "b": {"c": 2}}`, "a b", "a|b\n" + `0 {"c": 1}|{"c": 2}`},
		{`{"a": {"0": 1}, "b": {"0": 2}}`, "a.0", "a|b\n" + `0 {"0": 1}|{"0": 2}`},
		{`{"a": {"0": 1}, "b": {"1": 2}}`, "a b", "a|b\n" + `0 {"0": 1}|{"1": 2}`},
		{`{"a": {"12": 5, "77": 3}}`, "a", "a\n" + `0 {"12": 5, "77": 3}`},
		{`{"a": 1, "items": [{"c": 2}]}`, "a b", "a|items\n" + `0 1|[{"c": 2}]`},
	} {
		o := JSONOptions{Columns: strings.Fields(c.columns), Keyed: true, Single: true}
		if got := jsonRowsOf(t, c.text, o); got != c.want {
			t.Errorf("%s for %q\ngives %q\nwant  %q", c.text, c.columns, got, c.want)
		}
	}
}

func TestTooManyKeysEndTheReading(t *testing.T) {
	var text strings.Builder
	for i := range 2 * maxColumns {
		fmt.Fprintf(&text, "{\"k%d\": 1}\n", i)
	}

	r := strings.NewReader(text.String())
	_, err := NewJSONRows(func() (io.Reader, error) { return r, nil }, JSONOptions{Limited: true})
	if !errors.Is(err, ErrTooWide) || r.Len() < text.Len()/3 {
		t.Errorf("%v, with %d of %d bytes left", err, r.Len(), text.Len())
	}
}

// The second pass has read little of a long text when it gives the first row.
func TestJSONLinesAreStreamed(t *testing.T) {
	text := strings.Repeat(`{"a": 1}`+"\n", 100_000) + `{"c": 3, "` + "\n" + `{"b": 2}`
	var r *strings.Reader
	s, err := NewJSONRows(func() (io.Reader, error) { r = strings.NewReader(text); return r, nil }, JSONOptions{})
	if err != nil {
		t.Fatal(err)
	}
	fields, err := s.Next()
	if got := fmt.Sprint(s.Names(), fields, err); got != "[a b] [1 ] <nil>" || len(text)-r.Len() > bufferSize {
		t.Errorf("got %s after %d bytes", got, len(text)-r.Len())
	}
}

// Public data call the validation records val, too.
func TestValidationInJSON(t *testing.T) {
	if got := jsonRowsOf(t, `{"train": [[1]], "val": [[2]], "test": [[3]]}`, JSONOptions{List: "validation"}); got != "\n0 2" {
		t.Errorf("%q", got)
	}
}

func TestIsJSON(t *testing.T) {
	for text, want := range map[string]bool{
		`{"a": 1}`: true, "\n [\n [1, 2": true, `{"a": 1}` + "\n" + `{"a": 2}`: true,
		`{"a": NaN}`: true, "[" + strings.Repeat("NaN,", bufferSize/4) + "Na": true,
		"[a],b\n1,2": false, "a,b": false, "": false, "[": false, "{x}": false, `"a","b"`: false, "[1],2\n": false,
	} {
		if IsJSON([]byte(text)) != want {
			t.Errorf("%q: %v", text, !want)
		}
	}
}

// Whatever the bytes are, the rows of an accepted document end, and all have the columns.
func FuzzJSONRows(f *testing.F) {
	f.Add(`{"a": 1}` + "\n" + `{"b": [null]}`)
	f.Add(`{"x": [[1, 2]], "y": {"z": []}}`)
	f.Add(`{"a": {"b": [{"c": "\u00e9"}], "d": {}}, "a.b": 1}`)
	f.Add(`{"a": {"0": NaN, "1": "NaN"}, "b": {"0": {"c": 1}, "1": -Infinity}}`)
	f.Add(`{"columns": ["a", 1], "data": [[1, null], [{}, "x"]]}`)
	f.Add(`{"u1": {"a": 1, "A": 2}, "u2": {}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if got := string(StandardJSON([]byte(text))); got != text && json.Valid([]byte(text)) {
			t.Fatalf("StandardJSON gives %q", got)
		}
		if got := Canonical(text); got != text && !json.Valid([]byte(got)) {
			t.Fatalf("Canonical gives %q", got)
		}
		s, err := NewJSONRows(opener(text), JSONOptions{List: "x", Columns: []string{"a", "b.c"}, Keyed: true, Header: true, Single: len(text)%2 == 0})
		if err != nil {
			return
		}
		var merged Key
		merged.Merge(&s.Schema().Root)
		merged.Merge(&s.Schema().Root)
		if got := Paths(merged.Members); !slices.Equal(got, s.Names()) {
			t.Fatalf("two copies have the keys %q", got)
		}
		if keys := s.Schema().Root.Members; len(keys) > 0 {
			s.Select(append(Paths(keys), Paths(keys[0].Members)...))
		}
		var record map[string]any
		if json.Unmarshal([]byte(text), &record) == nil && len(Flatten(record, []byte(text))) < len(record) {
			t.Fatal("Flatten loses a key")
		}
		for range len(text) + 1 {
			fields, err := s.Next()
			var bad *RowError
			if err == io.EOF {
				return
			}
			if err != nil && !errors.As(err, &bad) || err == nil && s.Names() != nil && len(fields) != len(s.Names()) {
				t.Fatalf("%q, %v", fields, err)
			}
		}
		t.Fatal("has no end")
	})
}

func TestSplitFrames(t *testing.T) {
	const frame = `{"columns": ["a", 7], "index": [5, 6], "data": [["x", null], ["y", 2]]}`
	for _, c := range []struct {
		text string
		o    JSONOptions
		want string
	}{
		{frame, JSONOptions{Header: true}, "a|7\n0 x|-\n0 y|2"},
		{frame, JSONOptions{Header: true, Columns: []string{"typo"}}, "a|7\n0 x|-\n0 y|2"},
		{frame, JSONOptions{Header: true, Columns: []string{"x"}}, "\n0 x|-\n0 y|2"},
		{frame, JSONOptions{}, "\n0 x|-\n0 y|2"},
		{`{"columns": ["a"], "data": [[1, 2]]}`, JSONOptions{Header: true}, `record 0 has 2 values, but "columns" names 1; correct it`},
		{`{"columns": ["a", "a"], "data": [[1, 2]]}`, JSONOptions{Header: true}, `column "a" appears twice; rename one of the two`},
	} {
		if got := jsonRowsOf(t, c.text, c.o); got != c.want {
			t.Errorf("%s with %+v gives %q, want %q", c.text, c.o, got, c.want)
		}
	}
}
