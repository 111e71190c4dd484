package job

import (
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// textIn11 matches scalars such as 08 and 1e5, which are numbers in YAML 1.2 but strings in YAML 1.1. PyYAML follows
// YAML 1.1, so it writes such strings without quotes.
var textIn11 = regexp.MustCompile(`^([-+]?0\d*[89]\d*|0o[0-7]+|[-+]?\d+[eE][-+]?\d+|[-+]?\d*\.\d*[eE]\d+)$`)

// plainScalar returns the node of a scalar without quotes.
func plainScalar(at place, text string) *node {
	n := &node{at: at, value: resolve(text)}
	if n.value != nil {
		n.spelling = text
	}
	return n
}

// restoreTexts turns scalars that were misread as numbers back into strings, in the fields of the data section that
// expect strings. For example, PyYAML writes the column name "08" without quotes, and YAML 1.2 reads that as the number
// 8.
func (r Reader) restoreTexts(root *node) {
	data := root.field("data")
	if data == nil {
		return
	}
	for _, e := range data.entries {
		ambiguous := e.value.ambiguous()
		if len(ambiguous) == 0 || !slices.Contains([]string{nn.TypeText, nn.TypeTexts, nn.TypeTextsMap}, r.dataField(data, e.key).Type) {
			continue
		}
		for _, n := range ambiguous {
			n.value = n.spelling
		}
	}
}

// ambiguous returns all scalars below n that are strings in YAML 1.1 but numbers in YAML 1.2.
func (n *node) ambiguous() (all []*node) {
	if textIn11.MatchString(n.spelling) {
		return []*node{n}
	}
	for _, e := range n.entries {
		all = append(all, e.value.ambiguous()...)
	}
	for _, item := range n.items {
		all = append(all, item.ambiguous()...)
	}
	return all
}
