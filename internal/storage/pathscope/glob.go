package pathscope

import (
	"path"
	"strings"
)

// SplitGlob splits a path of a job before its first element with *, ? or [. The pattern is "" if
// there is none.
func SplitGlob(name string) (folder, pattern string) {
	slashed := ToSlash(name)
	first := strings.IndexAny(slashed, "*?[")
	if first < 0 {
		return name, ""
	}
	cut := strings.LastIndexByte(slashed[:first], '/') + 1
	return path.Clean(slashed[:cut]), path.Clean(slashed[cut:])
}

// Glob is SplitGlob for a job with this data root. A name that exists is never a pattern, and
// neither are the folders on its way that exist.
func (s *Scope) Glob(root, name string) (folder, pattern string) {
	for folder, pattern = SplitGlob(name); pattern != ""; {
		first, rest, _ := strings.Cut(pattern, "/")
		if _, err := s.Stat(s.Path(root, path.Join(folder, first))); err != nil {
			return folder, pattern
		}
		folder, pattern = path.Join(folder, first), rest
	}
	return name, ""
}

// Match reports whether a pattern matches a path or a folder on its way, and otherwise whether it
// may match something below the path. Elements match as for path.Match; ** is any number of them.
func Match(pattern, name string) (matches, below bool) {
	elements := strings.Split(pattern, "/")
	reached := make([]bool, len(elements)+1) // reached[i]: the first i elements match the path so far
	reached[0] = true
	for rest, more := name, true; ; {
		for i, e := range elements {
			reached[i+1] = reached[i+1] || reached[i] && e == "**"
		}
		if reached[len(elements)] {
			return true, false
		}
		if !more {
			break
		}
		var part string
		part, rest, more = strings.Cut(rest, "/")
		for i := len(elements) - 1; i >= 0; i-- {
			ok, _ := path.Match(elements[i], part) // a malformed pattern matches nothing
			reached[i+1] = reached[i+1] || reached[i] && ok
			reached[i] = reached[i] && elements[i] == "**"
		}
	}
	for _, r := range reached {
		below = below || r
	}
	return false, below
}
