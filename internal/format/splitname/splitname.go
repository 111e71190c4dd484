// Package splitname recognizes the names that datasets give to the files and folders of their splits.
// Case does not matter, and a name may have a prefix, as seg_train has, or a suffix, as val2017 has. A name alone proves
// nothing, since train may be a class: callers also look at what lies beside it.
package splitname

import "regexp"

// The splits, as the data section of a job names them.
const (
	Train      = "train"
	Test       = "test"
	Validation = "validation"
)

var pattern = regexp.MustCompile(`(?i)^(?:[\w. -]+[_. -])?(?:(train(?:ing)?)|(test(?:ing)?|evaluation)|(val|valid|validation|dev|eval))[_ -]?(?:set|data|dataset|images|\d*)$`)

// Of returns the split for a name such as train, seg_test, val2017 or Training Set, or else "".
func Of(name string) string {
	match := pattern.FindStringSubmatch(name)
	for i, split := range []string{Train, Test, Validation} {
		if match != nil && match[i+1] != "" {
			return split
		}
	}
	return ""
}
