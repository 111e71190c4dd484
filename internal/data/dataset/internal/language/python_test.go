package language

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func inString(text string) value {
	v, _ := json.Marshal(text)
	return v
}

// randomLiteral returns a value, and how Python prints it.
func randomLiteral(r *rand.Rand, depth int) (v any, repr string) {
	kind := r.IntN(5)
	switch {
	case depth == 0, depth < 4 && kind == 0:
		list, items := []any{}, []string{}
		for range r.IntN(4) {
			item, text := randomLiteral(r, depth+1)
			list, items = append(list, item), append(items, text)
		}
		return list, "[" + strings.Join(items, []string{", ", "\n "}[r.IntN(2)]) + "]"
	case depth < 4 && kind == 1:
		item, text := randomLiteral(r, depth+1)
		return map[string]any{"a": item, "b": nil}, "{'a': " + text + ", 'b': None}"
	case kind == 2:
		n := float64(r.IntN(99)-50) / 4
		return []any{n, true}, fmt.Sprintf("array([%v, True], dtype=object)", n)
	}

	var text string
	for range r.IntN(5) {
		piece := [][2]string{{"'", `\'`}, {`"`, `"`}, {`\`, `\\`}, {"\n", `\n`}, {"\u00a0", `\xa0`}, {"\u2028", `\u2028`}, {"é🙂]", "é🙂]"}}[r.IntN(7)]
		text, repr = text+piece[0], repr+piece[1]
	}
	if !strings.Contains(text, `"`) {
		return text, `"` + strings.ReplaceAll(repr, `\'`, "'") + `"`
	}
	return text, "'" + repr + "'"
}

func TestPythonLiterals(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for range 500 {
		want, repr := randomLiteral(r, 0)
		var got any
		if err := json.Unmarshal(unquoted(fromPython(inString(repr))), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: %#v, %v", repr, got, err)
		}
	}
	for _, text := range []string{"[a]", "['a'", "['a'] b", "[{'a'}]", "[1 ... 2]", `['\q']`, strings.Repeat("[", 99) + "''" + strings.Repeat("]", 99)} {
		if got := fromPython(inString(text)); string(got) != string(inString(text)) {
			t.Errorf("%s becomes %s", text, got)
		}
	}
}

func FuzzFromPython(f *testing.F) {
	f.Add(`[{'role': 'user', 'n': -1.5e3, 'x': (None, "\xe9")}` + "\n array([True], dtype=object)]")
	f.Fuzz(func(t *testing.T, text string) {
		if got := fromPython(inString(text)); !json.Valid(got) {
			t.Errorf("%q becomes %s", text, got)
		}
	})
}
