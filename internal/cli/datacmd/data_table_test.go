package datacmd

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
)

func TestAnIgnoredVectorShowsTheReason(t *testing.T) {
	for kind, want := range map[string]string{profile.Vector: "3 numbers", profile.Ignore: "the reason"} {
		if got := profileValues(profile.Column{Type: kind, Length: 3, Reason: "the reason"}); got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}

func TestWideCharactersKeepTheColumnsAligned(t *testing.T) {
	long := strings.Repeat("银行", 50)
	columns := []profile.Column{{Name: "银行 名称", Type: profile.Ignore, Reason: long}, {Name: long, Type: profile.Ignore}, {Name: "city", Type: profile.Ignore}}
	for _, ruler := range []wrap.Ruler{wrap.Columns, wrap.Runes} {
		lines := columnLines(ruler, columns)
		for _, line := range lines[1:] {
			before, _, _ := strings.Cut(line, profile.Ignore)
			if ruler.Width(before) != strings.Index(lines[0], "TYPE") || ruler.Width(line) > profileWidth {
				t.Errorf("misaligned or too wide:\n%s\n%s", lines[0], line)
			}
		}
	}
}
