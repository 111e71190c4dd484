package cell

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestTextList(t *testing.T) {
	for _, c := range []struct {
		field, texts string
		json, list   bool
	}{
		{"[\n \"a, b\", null, \" \", \" \\u00e9\"]", "a, b| é", true, true}, {"[]", "", true, true}, {"", "", false, false},
		{"['a', \"b's\"]", "['a', \"b's\"]", false, true}, {"[1, 2]", "[1, 2]", false, true}, {"[ -f x ]", "[ -f x ]", false, false},
	} {
		if texts, ok := TextList(c.field); strings.Join(texts, "|") != c.texts || ok != c.json || IsList(c.field) != c.list {
			t.Errorf("%q: %q, %v, %v", c.field, texts, ok, IsList(c.field))
		}
	}
}

func FuzzTextList(f *testing.F) {
	for _, seed := range []string{`["a", null, " b"]`, `['a']`, `[[]]`, `["]`, "a"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, field string) {
		texts, ok := TextList(field)
		if list := IsList(field); ok && !list || !ok && len(texts) > 1 || slices.Contains(texts, "") {
			t.Fatalf("%q: %q, %v, %v", field, texts, ok, list)
		}
		written, _ := json.Marshal(texts)
		if again, _ := TextList(string(written)); ok && !slices.Equal(again, texts) {
			t.Errorf("%q becomes %q", texts, again)
		}
	})
}
