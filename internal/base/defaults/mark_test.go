package defaults

import (
	"bytes"
	"cmp"
	"testing"
)

func TestMarkOf(t *testing.T) {
	for text, want := range map[string]Mark{
		"name: a\n":                       {},
		"name: a\n# lockstep: defaults 2": {Version: 2},
		"# lockstep: resolved with defaults 31\r\nname: a\r\n": {Version: 31, Resolved: true},
		"name: '# lockstep: defaults 2'\n":                     {},
		"# lockstep: defaults 2 were better\n":                 {},
		"# lockstep: defaults 0\n":                             {},
	} {
		if got := MarkOf([]byte(text)); got != want {
			t.Errorf("%q: %+v, want %+v", text, got, want)
		}
	}
}

func FuzzMark(f *testing.F) {
	f.Add("name: a", uint8(0), true)
	f.Add("name: a\n# lockstep: defaults 1\n", uint8(2), false)
	f.Fuzz(func(t *testing.T, text string, version uint8, resolved bool) {
		old, added := MarkOf([]byte(text)), Mark{Version(version) + 1, resolved}
		marked := added.AddTo([]byte(text))
		if got := MarkOf(marked); got != cmp.Or(old, added) || !bytes.HasPrefix(marked, []byte(text)) {
			t.Errorf("%q has the mark %+v", marked, got)
		}
	})
}
