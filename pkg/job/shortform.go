package job

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// open expands an abbreviated value in place, so that the path of an override can address what is inside it. f is the
// schema's description of the value, and s is the next segment of the path. open reports whether the value now has the
// kind that the segment needs: a list for an index, or a mapping for a key. These are the expansions:
//
//	optimizer: adam     optimizer: {adam: {}}
//	adam: 0.01          adam: {lr: 0.01}
//	metrics: accuracy   metrics: [accuracy]
//
// A single number is not expanded to a list, because it stands for all axes or channels.
func (n *node) open(s seg, f nn.Field) bool {
	if s.index >= 0 {
		if n.kind != listKind && !n.isNull() && slices.Contains([]string{nn.TypeTexts, nn.TypeMetrics, nn.TypeAugmentations}, f.Type) {
			*n = node{kind: listKind, at: n.at, items: []*node{n.clone()}}
		}
		return n.kind == listKind
	}

	switch short := shortField(f); {
	case n.isNull():
		n.kind = mappingKind
	case short.Name != "":
		n.wrap(short.Name)
	case n.value == s.key:
		*n = node{kind: mappingKind, at: n.at}
		n.wrap(s.key)
	}
	return n.kind == mappingKind
}

// shortField returns the one nested field of f that can be written without its name. For the optimizer adam it is lr,
// because "adam: 0.01" is short for "adam: {lr: 0.01}". shortField returns the zero Field if there is no such field.
func shortField(f nn.Field) nn.Field {
	if i := slices.IndexFunc(f.Fields, func(f nn.Field) bool { return f.Short }); i >= 0 && f.Type == nn.TypeMapping {
		return f.Fields[i]
	}
	return nn.Field{}
}

// fieldAt returns the schema's description of the value at path, or the zero Field if the schema has none.
func (r Reader) fieldAt(root *node, path []seg) nn.Field {
	f := nn.Field{Type: nn.TypeMapping, Fields: Schema()}
	for _, s := range path {
		switch {
		case s.index >= 0 && f.Type == nn.TypeMapping:
			f = shortField(f)
		case s.index >= 0 && f.Type == nn.TypeMappings:
			f.Type = nn.TypeMapping
		case s.index >= 0: // The elements of a list share the list's description, so f does not change.
		case f.Type == nn.TypeMapping:
			f = fieldNamed(f.Fields, s.key)
		case f.Type == nn.TypeTextsMap:
			f = nn.Field{Type: nn.TypeTexts}
		case f.Type == nn.TypeFormat:
			f = r.dataField(root.field("data"), s.key)
		default:
			f = entryField(r.sharedCatalogue(), f.Type, s.key)
		}
	}
	return f
}

func fieldNamed(fields []nn.Field, name string) nn.Field {
	if i := slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == name }); i >= 0 {
		return fields[i]
	}
	return nn.Field{}
}

// dataField returns the description of the named field of a data section. If the section's format is not set yet, it
// uses the first format that has such a field. The format idx is skipped, because it is never inferred.
func (r Reader) dataField(data *node, name string) (found nn.Field) {
	for _, e := range r.sharedCatalogue() {
		switch f := fieldNamed(e.Fields, name); {
		case e.Class != nn.TypeFormat || e.Name == "idx" || f.Name == "":
		case e.Name == scalarOf(data.field("format")):
			return f
		case found.Name == "":
			found = f
		}
	}
	return found
}

// entryField looks up a catalogue entry, such as the optimizer "adam", and describes its fields as a mapping. fieldType
// is the type of the job field in which the entry appears. entryField returns the zero Field if there is no such entry.
func entryField(catalogue []nn.Entry, fieldType, name string) nn.Field {
	classes := []string{fieldType, strings.TrimSuffix(fieldType, "s")}
	var common []nn.Field
	if fieldType == nn.TypeLayers {
		classes = append(classes, "activation", "block")
		common = schema.LayerFields()
	}

	for _, e := range catalogue {
		if e.Name == name && slices.Contains(classes, e.Class) {
			return nn.Field{Type: nn.TypeMapping, Fields: slices.Concat(e.Fields, common)}
		}
	}
	return nn.Field{}
}

// longPath expands an abbreviated path to an option of the job's only pretrained model. It makes model.mode and
// model.pretrained.mode equivalent to model[0].pretrained.mode, however the job wrote its model. If necessary, it also
// rewrites the model in the tree as a list.
func longPath(root *node, path []seg) []seg {
	model := root.field("model")
	if model == nil || len(path) < 2 || path[0].key != "model" {
		return path
	}

	option := path[1:]
	switch {
	case option[0].index >= 0:
		listModel(root)
		return path
	case option[0].key == kindPretrained && len(option) > 1:
		listModel(root)
		option = option[1:]
	case option[0].key != kindPretrained && model.field(kindPretrained).field("model") != nil:
		listModel(root)
	}

	isPretrained := func(item *node) bool { return item.field(kindPretrained) != nil }
	i := slices.IndexFunc(model.items, isPretrained)
	if i < 0 || slices.ContainsFunc(model.items[i+1:], isPretrained) {
		return path
	}
	if option[0].key == kindPretrained {
		option = []seg{{"model", -1}}
	}
	return append([]seg{path[0], {index: i}, {kindPretrained, -1}}, option...)
}
