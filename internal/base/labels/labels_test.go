package labels

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	if set, err := Parse("site=bern, private", "private"); set != "private,site=bern" || err != nil {
		t.Errorf("got %q, %v", set, err)
	}
	for _, bad := range []string{"a,,b", "a b", "Private", "büro", "a,", strings.Repeat("a", 64), strings.Repeat("a,", 32) + "a"} {
		if set, err := Parse(bad); err == nil {
			t.Errorf("%q: got %q", bad, set)
		}
	}
}

func TestContains(t *testing.T) {
	for required, want := range map[string]bool{"": true, "big": true, "big,private": true, "priv": false, "big,gpu": false} {
		if got := Contains("big,private", required); got != want {
			t.Errorf("%q: got %v", required, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("b, a,a", "c")
	f.Fuzz(func(t *testing.T, x, y string) {
		a, errA := Parse(x)
		b, errB := Parse(y)
		if errA != nil || errB != nil {
			return
		}
		if again, err := Parse(a); again != a || err != nil {
			t.Errorf("%q is parsed again as %q, %v", a, again, err)
		}
		if both := Union(a, b); !Contains(both, a) || !Contains(both, b) || Contains(a, both) != Contains(a, b) {
			t.Errorf("the union of %q and %q is %q", a, b, both)
		}
	})
}
