package pathscope

import (
	"strings"
	"testing"
)

func TestParseData(t *testing.T) {
	for ref, want := range map[string]struct {
		name    string
		version int
	}{"clothes": {"clothes", 0}, "clothes@2": {"clothes", 2}, "2026-12.b_c@10": {"2026-12.b_c", 10}} {
		if name, version, err := ParseData(ref); name != want.name || version != want.version || err != nil {
			t.Errorf("%s: %q, %d, %v", ref, name, version, err)
		}
	}
	for _, ref := range []string{"", "@1", "Clothes", "a b", "-a", "../a", "a/b", strings.Repeat("a", 64), "a@", "a@0", "a@-1", "a@x", "a@1@2", "a@+1", "a@01"} {
		if _, _, err := ParseData(ref); err == nil {
			t.Errorf("%q is accepted", ref)
		}
	}
}
