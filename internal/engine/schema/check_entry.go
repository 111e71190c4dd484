package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// LayerFields returns the fields that all layers have.
func LayerFields() []Field {
	return []Field{
		{Name: "name", Type: TypeText, Summary: "a name by which other layers can refer to this layer. It is also the prefix of the layer's tensor names"},
		{Name: "from", Type: TypeTexts, Summary: "the name of the layer to read from, or a list of names. The name `input` stands for the model's " +
			"input. The default is the previous layer"},
	}
}

// class returns the class of catalogue entries, such as "loss", that the field refers to, or "" for a plain value. The
// second result is true if the field holds a list of such entries.
func (f Field) class() (class string, many bool) {
	switch f.Type {
	case TypeLoss, TypeOptimizer, TypeSchedule, TypeRecipe, TypeFormat:
		return f.Type, false
	case TypeLayers, TypeMetrics, TypeAugmentations:
		return strings.TrimSuffix(f.Type, "s"), true
	}
	return "", false
}

// namesEntries reports whether the field refers to catalogue entries, such as layers. Node.Fields stores the value of
// such a field as a Node or a []Node.
func (f Field) namesEntries() bool {
	class, _ := f.class()
	return class != ""
}

// asGiven converts checked mappings back to the types that a decoder produces, so that they can be checked again.
func asGiven(mappings []Args) []any {
	items := make([]any, len(mappings))
	for i, m := range mappings {
		items[i] = map[string]any(m)
	}
	return items
}

// takes reports whether catalogue entry e may be used where the given class of entries, such as "layer", is expected.
// Activations and blocks count as layers.
func takes(e Entry, class string) bool {
	return e.Class == class || class == ClassLayer && (e.Class == ClassActivation || e.Class == classBlock)
}

// components reads a list of catalogue entries, such as metrics or layers. A single entry is accepted as a list with
// one element, except for layers, where that would be ambiguous.
func (c *checker) components(path string, v any, f Field, class string) any {
	if nodes, ok := v.([]Node); ok { // Go programs may pass nodes directly.
		return nodes
	}
	items, ok := v.([]any)
	switch {
	case !ok && class != ClassLayer:
		node, _ := c.component(path, v, class).(Node)
		return []Node{node}
	// An empty list is an error, except for data augmentations. There it turns off the augmentations that the job would
	// otherwise inherit.
	case len(items) == 0 && f.Type != TypeAugmentations:
		return c.mismatch(path, v, f, Field.expected)
	case class == ClassLayer:
		return c.layers(path, items)
	}
	nodes := make([]Node, len(items))
	for i, item := range items {
		nodes[i], _ = c.component(fmt.Sprintf("%s[%d]", path, i), item, class).(Node)
	}
	return nodes
}

// component reads one use of an entry in any of its three forms:
//
//	relu                          the name alone
//	dense: 128                    the name and the value of the short field
//	dense: {units: 10, name: x}   the name and any fields
//
// It returns nil if the entry is unknown.
func (c *checker) component(path string, v any, class string) any {
	if node, ok := v.(Node); ok { // Go programs may pass a node directly.
		return node
	}
	m, _ := v.(map[string]any)
	name, _ := v.(string)
	if len(m) == 1 {
		for name = range m {
		}
	}
	if name == "" {
		c.errs.Addf(path, "expected the name of %s, alone or with its fields%s, got %s", withArticle(class), c.example(class), describeKeys(v))
		return nil
	}
	entry, ok := c.find(path, name, class, len(m) == 1)
	if !ok {
		return nil
	}
	fields := entry.Fields
	if class == ClassLayer {
		fields = slices.Concat(fields, LayerFields())
	}
	if m == nil {
		c.mapping(joinPath(path, name), nil, fields)
		return Node{Kind: name, Path: path}
	}
	n := Node{Kind: name, Path: joinPath(path, name)}
	if entry.Class == classBlock && name == kindRepeat {
		return c.repeat(n, m[name], fields, entry)
	}
	return c.node(n, m[name], fields, entry)
}

// node fills in the fields of n from its body in the job file. The body is either a mapping, or the single value of an
// abbreviated form such as "dense: 128".
func (c *checker) node(n Node, body any, fields []Field, entry Entry) Node {
	short := slices.IndexFunc(fields, isShort)
	if _, ok := c.reference(body); ok && short >= 0 {
		body = map[string]any{fields[short].Name: body}
	}
	given, ok := body.(map[string]any)
	given = c.substitute(n.Path, given)
	var args Args
	switch {
	case ok || body == nil:
		args = c.mapping(n.Path, given, fields)
	case short >= 0:
		given = map[string]any{fields[short].Name: body}
		args = c.alone(n.Path, body, fields)
	case len(entry.Fields) == 0:
		c.errs.Addf(n.Path, "%s has no fields of its own, got %s; write %[1]s alone", n.Kind, describe(body))
	default:
		c.errs.Addf(n.Path, "expected %s, got %s", expectedMapping(fields), describe(body))
	}
	n.Fields = map[string]any{}
	for _, f := range fields {
		value, ok := given[f.Name]
		if f.namesEntries() {
			value = args[f.Name]
		} else if f.Type == TypeMappings && slices.ContainsFunc(f.Fields, Field.namesEntries) {
			value = asGiven(args.Mappings(f.Name))
		}
		if ok {
			n.Fields[f.Name], _ = located(value, "")
		}
	}
	if takes(entry, ClassLayer) {
		n.Name, n.From = args.Text("name"), args.Texts("from")
		delete(n.Fields, "name")
		delete(n.Fields, "from")
	}
	return n
}

// format reads the mapping that describes the data files. Its key "format" selects an entry of the catalogue, and the
// other keys are that entry's fields.
func (c *checker) format(path string, v any) any {
	kind := Field{Name: TypeFormat, Type: TypeText, Required: true, Summary: "the format of the data files", Values: c.names(TypeFormat)}
	m, ok := v.(map[string]any)
	if !ok {
		return c.mismatch(path, v, Field{Type: TypeFormat}, Field.expected)
	}
	name, ok := m[kind.Name]
	if !ok {
		c.absent(path, kind, nil)
		return nil
	}
	word, ok := kind.scalar(name)
	if !ok {
		return c.mismatch(path+"."+kind.Name, name, kind, Field.expected)
	}
	entry, _ := c.find(path, word.(string), TypeFormat, false)
	before := len(c.errs)
	c.mapping(path, m, append([]Field{kind}, entry.Fields...))
	if len(c.errs) > before {
		return nil
	}
	node := Node{Kind: entry.Name, Path: path, Fields: maps.Clone(m)}
	delete(node.Fields, kind.Name)
	return node
}

// find returns the catalogue entry with the given name and class. If there is none, it reports a mistake at path. isKey
// is true if the job file has the name as a mapping key, and false if it has the name as a value.
func (c *checker) find(path, name, class string, isKey bool) (Entry, bool) {
	other := ""
	for _, e := range c.catalogue {
		if e.Name == name && takes(e, class) {
			return e, true
		} else if e.Name == name {
			other = e.Class
		}
	}
	why := "unknown " + class + " " + describe(name) + suggest.Hint(name, c.names(class))
	if other != "" {
		why = fmt.Sprintf("%s is %s, not %s; `lockstep layers` lists all names", name, withArticle(other), withArticle(class))
	}
	if !isKey {
		name = ""
	}
	c.errs.addKey(path, name, "%s", why)
	return Entry{}, false
}

// names lists the names of the catalogue entries that may be used where the given class is expected.
func (c *checker) names(class string) []string {
	var names []string
	for _, e := range c.catalogue {
		if takes(e, class) {
			names = append(names, e.Name)
		}
	}
	return names
}

// example returns an example of an entry of the given class with its fields, such as " (dense: {units: …})", for an
// error message.
func (c *checker) example(class string) string {
	for _, e := range c.catalogue {
		if takes(e, class) && len(e.Fields) > 0 {
			return fmt.Sprintf(" (%s: {%s: …})", e.Name, e.Fields[0].Name)
		}
	}
	return ""
}

// describeKeys describes v for an error message, where the name of one entry was expected. For a mapping with several
// keys, it lists the keys.
func describeKeys(v any) string {
	if m, ok := v.(map[string]any); ok && len(m) > 1 {
		return "one mapping with " + strings.Join(slices.Sorted(maps.Keys(m)), ", ")
	}
	return describe(v)
}

// withArticle puts "a" or "an" before a noun.
func withArticle(noun string) string {
	if strings.ContainsRune("aeiou", rune(noun[0])) {
		return "an " + noun
	}
	return "a " + noun
}
