package main

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPagesAreCurrent(t *testing.T) {
	for name, blocks := range pages() {
		text, err := os.ReadFile("../../../docs/reference/job/" + name)
		if err != nil {
			t.Fatal(err)
		}
		want, err := fill(text, blocks)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if diff := cmp.Diff(string(want), string(text)); diff != "" {
			t.Errorf("docs/reference/job/%s is not current; run go generate ./internal/gen/docgen (-want +got):\n%s", name, diff)
		}
	}
}

func TestFill(t *testing.T) {
	a := []block{{"a", "new\n"}}
	for name, c := range map[string]struct{ text, want, err string }{
		"replace": {"x\n<!-- begin a -->\nold\n<!-- end a -->\ny\n", "x\n<!-- begin a -->\n\nnew\n\n<!-- end a -->\ny\n", ""},
		"missing": {"x\n", "", "no place for a"},
		"unknown": {"<!-- begin a -->\n<!-- end a -->\n<!-- begin b -->\n", "", "2 markers for 1 blocks"},
		"crossed": {"<!-- end a -->\n<!-- begin a -->\n", "", "no place for a"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := fill([]byte(c.text), a)
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("error %v, want %q", err, c.err)
				}
				return
			}
			if err != nil || string(got) != c.want {
				t.Errorf("got %q, %v; want %q", got, err, c.want)
			}
			if again, err := fill(got, a); err != nil || string(again) != string(got) {
				t.Errorf("a second time gives %q, %v", again, err)
			}
		})
	}
}

func TestRepeatedFieldsAreDescribedOnce(t *testing.T) {
	units := row{"units", "integer", "**required**", "outputs", true}
	bias := row{"bias", "boolean", "default `true`", "adds a bias", false}
	tie := row{"tie", "text", "", "weight tying", false}
	noBias := row{"bias", "boolean", "default `false`", "adds a bias", false}
	seen := firstUses{}
	var got string
	for _, e := range []struct {
		name string
		rows []row
	}{{"a", []row{units, bias, tie}}, {"b", []row{bias, tie, units}}, {"c", []row{noBias}}} {
		got += e.name + "\n" + list(seen.shorten(e.name, e.rows))
	}
	want := strings.ReplaceAll(`a
- ~units~ (integer; **required**): outputs.
- ~bias~ (boolean; default ~true~): adds a bias.
- ~tie~ (text): weight tying.
b
- ~bias~, ~tie~: as in ~a~.
- ~units~ (integer; **required**): outputs.
c
- ~bias~ (boolean; default ~false~): as in ~a~.
`, "~", "`")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
