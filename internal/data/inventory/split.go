package inventory

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// These are the names of the splits in the data section of a job.
const (
	Train      = "train"
	Test       = "test"
	Validation = "validation"
)

const keywords = `(?:(train(?:ing)?)|(test(?:ing)?|evaluation)|(val|valid|validation|dev|eval))`

var (
	keyword      = regexp.MustCompile(`(?i)^` + keywords + `(?:set|data|dataset|images)?$`)
	exactName    = regexp.MustCompile(`(?i)^(?:[\w. -]+[_. -])?` + keywords + `[_ -]?(?:set|data|dataset|images|\d*)$`)
	innerCapital = regexp.MustCompile(`([a-z])([A-Z])|([A-Z])([A-Z][a-z])`)
)

func matchedSplit(match []string) string {
	for i, split := range []string{Train, Test, Validation} {
		if match != nil && match[i+1] != "" {
			return split
		}
	}
	return ""
}

func spaced(name string) string { return innerCapital.ReplaceAllString(name, "$1$3 $2$4") }

func wordsOf(name string) []string {
	return strings.FieldsFunc(spaced(name), func(r rune) bool { return !unicode15.IsLetter(r) })
}

// subjectOf returns the words of a name without split keywords such as "train". For example, it returns "sft" for both
// train_sft and test_sft.
func subjectOf(name string) string {
	return unicode15.ToLower(strings.Join(slices.DeleteFunc(wordsOf(name), keyword.MatchString), " "))
}

// SplitOf returns the split that the last keyword in a name or path indicates, such as "train" or "dev", or "" if there
// is no keyword. As in Hugging Face's datasets library, a keyword must be delimited by characters that are not letters.
// A capital letter also starts a new word. So test_sft and churnTest contain a keyword, but contest does not.
func SplitOf(name string) string {
	for _, word := range slices.Backward(wordsOf(name)) {
		if split := matchedSplit(keyword.FindStringSubmatch(word)); split != "" {
			return split
		}
	}
	return ""
}

// ExactSplitOf is a stricter SplitOf, which requires the name to end in its keyword. It accepts seg_test, val2017 and
// Training Set, but not test_tube. The dataset readers use this rule to reject archives, so it must never match more
// names than it does now.
func ExactSplitOf(name string) string { return matchedSplit(exactName.FindStringSubmatch(name)) }

// IsSplitWord reports whether a name is nothing but the keyword of a split, such as train, Testing or valset.
func IsSplitWord(name string) bool { return keyword.MatchString(name) }

// AmongClasses returns the function that maps folder names to splits where the names could also be classes. It returns
// SplitOf if every name has a split keyword and one is a training split. Otherwise it returns the stricter
// ExactSplitOf.
func AmongClasses(names []string) (splitOf func(string) string) {
	if groups := bySplit(names, SplitOf); len(groups[""]) == 0 && len(groups[Train]) > 0 {
		return SplitOf
	}
	return ExactSplitOf
}

func isHeldOut(name string) bool {
	split := SplitOf(name)
	return split == Test || split == Validation
}

// Mixed checks whether the files of one split appear to mix held-out data with other data. It returns two files whose
// names indicate different splits, at least one of them validation or test. If there are none, both results are "".
func Mixed(files []string) (first, other string) {
	shared, _ := path.Split(commonPrefix(files))
	for _, name := range files {
		a, b := files[0][len(shared):], name[len(shared):]
		if SplitOf(a) != SplitOf(b) && (isHeldOut(a) || isHeldOut(b)) {
			return files[0], name
		}
	}
	return "", ""
}

func commonPrefix(names []string) (prefix string) {
	for i, name := range names {
		if i == 0 {
			prefix = name
		}
		for !strings.HasPrefix(name, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}

// bySplit groups file or folder names by the dataset split that the callback assigns to each. Names that indicate no
// split are under "".
func bySplit(names []string, splitOf func(string) string) map[string][]string {
	groups := map[string][]string{}
	for _, name := range names {
		split := splitOf(name)
		groups[split] = append(groups[split], name)
	}
	return groups
}

func filter(names []string, keep func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !keep(name) })
}

// plainest sorts file or folder names that all indicate the same dataset split, the shortest first. If some names end
// in the split's keyword, it returns only those. So train wins over train_labels, and test over old_test.
func plainest(names []string, stem func(string) string) []string {
	if exact := filter(names, func(name string) bool { return ExactSplitOf(stem(name)) != "" }); len(exact) > 0 {
		names = exact
	}
	return slices.SortedStableFunc(slices.Values(names), func(a, b string) int { return len(a) - len(b) })
}
