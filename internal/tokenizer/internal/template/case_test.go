package template

import (
	"strings"
	"testing"

	"github.com/ardanlabs/jinja"
)

const caseTemplate = `{% set s = messages[0].content %}{{ s|upper }} {{ s|lower }} {{ s|title }} {{ s|capitalize }} ` +
	`{{ s.upper() }} {{ s.lower() }} {{ s.title() }} {{ s.capitalize() }} {{ s is upper }} {{ s is not lower() }}`

func TestCaseFollowsUnicode15(t *testing.T) {
	const text = "ɤ\ua7cb" // the two cases of one letter since Unicode 16
	want := strings.Repeat(text+" ", 8) + "True False"
	if got, err := guarded(caseTemplate, 1, text); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestCaseMatchesTheLibrary(t *testing.T) {
	const source = caseTemplate + `{% for v in [none, true, 1.5, ['a'], nothing] %}{{ v|upper }} {{ v is lower }}{% endfor %}`
	library, err := jinja.Compile(source)
	if err != nil {
		t.Fatal(err)
	}

	for _, text := range []string{"", "ab", "AB", " éA o'nEIL\tx-y 2B ǆß ⒶⓑΣ\xff"} {
		want, _ := library.RenderValues(chat(1, text))
		if got, err := guarded(source, 1, text); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}
