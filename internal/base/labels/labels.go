// Package labels handles the sets of labels that workers have, and that jobs and datasets require.
// A set is a string with the labels in ascending order, separated by commas, so that equal sets are equal strings.
package labels

import (
	"fmt"
	"slices"
	"strings"
)

const (
	maxLength = 63
	maxLabels = 32
	allowed   = "abcdefghijklmnopqrstuvwxyz0123456789-_.=/"
)

// Parse validates labels and returns them as a set, which is a sorted, comma-separated string. Each argument may list
// several labels, separated by commas.
func Parse(texts ...string) (string, error) {
	var all []string
	for _, label := range List(strings.Join(texts, ",")) {
		label = strings.TrimSpace(label)
		if label == "" || len(label) > maxLength || strings.Trim(label, allowed) != "" {
			return "", fmt.Errorf("%.70q is not a valid label; use 1 to %d characters of a-z, 0-9 and -_.=/, as in private or site=bern", label, maxLength)
		}
		all = append(all, label)
	}
	if len(all) > maxLabels {
		return "", fmt.Errorf("there are %d labels, but the limit is %d", len(all), maxLabels)
	}
	return join(all), nil
}

// List returns the labels of a set.
func List(set string) []string {
	if set == "" {
		return nil
	}
	return strings.Split(set, ",")
}

// Union returns the labels that are in either set.
func Union(a, b string) string { return join(append(List(a), List(b)...)) }

// Contains reports whether a set of labels includes all of the required labels.
func Contains(set, required string) bool {
	if required == "" || required == set {
		return true
	}
	has := List(set)
	return !slices.ContainsFunc(List(required), func(label string) bool { return !slices.Contains(has, label) })
}

func join(all []string) string {
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ",")
}
