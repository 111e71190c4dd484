package pathscope

import "testing"

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, name  string
		matches, below bool
	}{
		{"*.csv", "a.csv", true, false}, {"*.csv", "a/b.csv", false, false}, {"y=*", "y=1/b", true, false}, {"a/*.csv", "a", false, true},
		{"**/*.csv", "a.csv", true, false}, {"**/*.csv", "a/b/c.csv", true, false}, {"**/*.csv", "a/b", false, true},
		{"a/**/b", "c/b", false, false}, {"[", "[", false, false},
	} {
		if matches, below := Match(c.pattern, c.name); matches != c.matches || below != c.below {
			t.Errorf("Match(%q, %q) = %v, %v", c.pattern, c.name, matches, below)
		}
	}
}
