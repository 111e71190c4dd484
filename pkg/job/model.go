package job

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Model formats layers as the "model" section of a job file. Decode reads that section back as the same layers. The
// values of the layers' fields must have the types that nn.Node documents.
func Model(layers []nn.Node) []byte {
	return render(&node{kind: mappingKind, entries: []entry{{key: "model", value: listTree(layers)}}})
}

// layerTree converts a layer to a YAML tree. A layer without fields becomes just the name of its kind. Otherwise the
// fields are listed in alphabetical order, followed by the keys "name" and "from".
func layerTree(l nn.Node) *node {
	body := &node{kind: mappingKind}
	add := func(key string, value any) {
		body.entries = append(body.entries, entry{key: key, value: treeOf(value)})
	}
	for key, value := range l.Fields {
		add(key, value)
	}
	slices.SortFunc(body.entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	if l.Name != "" {
		add("name", l.Name)
	}
	switch len(l.From) {
	case 0:
	case 1:
		add("from", l.From[0])
	default:
		add("from", l.From)
	}
	if len(body.entries) == 0 {
		return &node{value: l.Kind}
	}
	return &node{kind: mappingKind, entries: []entry{{key: l.Kind, value: body}}}
}

// treeOf converts the Go value of a field to a YAML tree.
func treeOf(v any) *node {
	switch v := v.(type) {
	case *node:
		return v.clone()
	case nn.Node:
		return layerTree(v)
	case int:
		return &node{value: int64(v)}
	case map[string]any:
		mapping := &node{kind: mappingKind}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			mapping.entries = append(mapping.entries, entry{key: key, value: treeOf(v[key])})
		}
		return mapping
	case []any:
		return listTree(v)
	case []string:
		return listTree(v)
	case []int:
		return listTree(v)
	case []float64:
		return listTree(v)
	case []nn.Node:
		return listTree(v)
	}
	return &node{value: v}
}

func listTree[T any](items []T) *node {
	list := &node{kind: listKind}
	for _, item := range items {
		list.items = append(list.items, treeOf(item))
	}
	return list
}
