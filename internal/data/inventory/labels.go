package inventory

import (
	"slices"
	"strings"
)

// NoLabel is the label of an unlabeled record in datasets that number their classes from 0.
const NoLabel = "-1"

// IsNoLabel reports whether a label is NoLabel.
func IsNoLabel(label string) bool { return asInteger(label) == NoLabel }

// HasNoLabel reports whether the label -1 means "unlabeled", given the classes of the training split and of the
// held-out splits. That is assumed if the training split also has the classes 0, 1 and 2, or if only the held-out data
// have -1. The classes -1, 0 and 1 alone are not enough, because they often stand for sentiments.
func HasNoLabel(trained, heldOut []string) bool {
	if hasLabel(trained, NoLabel) {
		return MayHaveNoLabel(trained) && hasLabel(trained, "2")
	}
	return hasLabel(heldOut, NoLabel) && hasLabel(trained, "0") && !hasLabel(trained, "-2")
}

// MayHaveNoLabel reports whether -1 could mean "unlabeled", because the classes also include 0 and 1, but not -2. If -1
// occurs with only one of 0 and 1, it is an ordinary class.
func MayHaveNoLabel(classes []string) bool {
	return hasLabel(classes, NoLabel) && hasLabel(classes, "0") && hasLabel(classes, "1") && !hasLabel(classes, "-2")
}

// LowClasses returns those class labels that are integers from -2 to 2. HasNoLabel needs only these labels to decide
// whether -1 means "unlabeled".
func LowClasses(classes []string) []string {
	return filter([]string{"-2", NoLabel, "0", "1", "2"}, func(n string) bool { return hasLabel(classes, n) })
}

func hasLabel(classes []string, n string) bool {
	return slices.ContainsFunc(classes, func(class string) bool { return asInteger(class) == n })
}

// asInteger normalizes a numeric label. It removes the ".0" that a float column adds, and replaces the Unicode minus
// sign with a hyphen.
func asInteger(label string) string {
	return strings.Replace(strings.TrimSuffix(label, ".0"), "\u2212", "-", 1)
}
