package job

import (
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// textIn11 matches the numbers of YAML 1.2 that are text in YAML 1.1. PyYAML writes such text without quotes.
var textIn11 = regexp.MustCompile(`^([-+]?0\d*[89]\d*|0o[0-7]+|[-+]?\d+[eE][-+]?\d+|[-+]?\d*\.\d*[eE]\d+)$`)

// plainScalar returns the node of a scalar without quotes.
func plainScalar(at place, text string) *node {
	n := &node{at: at, value: resolve(text)}
	if n.value != nil {
		n.spelling = text
	}
	return n
}

// restoreTexts takes such a number for text in the fields of the data that need text, as for a column named 08.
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

// ambiguous returns the scalars of a tree that are text in YAML 1.1 only.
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
