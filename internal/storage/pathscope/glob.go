package pathscope

import (
	"path"
	"strings"
)

// SplitGlob splits a path into a plain directory and a glob pattern. The pattern starts at the first path element that
// contains *, ? or [. If there is no such element, the pattern is "".
func SplitGlob(name string) (folder, pattern string) {
	slashed := ToSlash(name)
	first := strings.IndexAny(slashed, "*?[")
	if first < 0 {
		return name, ""
	}
	cut := strings.LastIndexByte(slashed[:first], '/') + 1
	return path.Clean(slashed[:cut]), path.Clean(slashed[cut:])
}

// Glob is like [SplitGlob], but consults the file system, resolving name against the job's data root. A file or
// directory that exists is taken literally, even if its name contains wildcard characters.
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

// Match reports whether a glob pattern matches a path or one of its parent directories. If it does not, the second
// result reports whether the pattern could match something below the path. Elements are matched with path.Match, and **
// matches any number of elements.
func Match(pattern, name string) (matches, below bool) {
	elements := strings.Split(pattern, "/")
	// reached[i] is true if the first i elements of the pattern match the part of the path seen so far.
	reached := make([]bool, len(elements)+1)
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
			ok, _ := path.Match(elements[i], part) // Ignore the error: a malformed pattern matches nothing.
			reached[i+1] = reached[i+1] || reached[i] && ok
			reached[i] = reached[i] && elements[i] == "**"
		}
	}
	for _, r := range reached {
		below = below || r
	}
	return false, below
}
