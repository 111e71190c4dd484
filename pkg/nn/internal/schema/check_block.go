package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// typeStages is the type of the stages of a repeat block: a list of mappings with any keys.
const typeStages = "stages"

// variable is a value that a stage gives to a $NAME.
type variable struct {
	value any    // nil if this stage leaves it out
	path  string // where the value is written
	used  *bool  // shared by all stages of the block
}

// layers reads a list of layers and blocks. The outermost list is returned expanded.
func (c *checker) layers(path string, items []any) []Node {
	if c.depth > 0 {
		c.inBlocks += len(items)
	}
	switch {
	case c.tooLarge:
		return nil
	case c.depth > maxBlockDepth || c.inBlocks > 2*maxExpandedLayers: // blocks count too
		c.tooLarge = true
		c.errs.Addf(path, "the blocks expand to more than %d layers or %d levels; use fewer", maxExpandedLayers, maxBlockDepth)
		return nil
	}
	before := len(c.errs)
	nodes := make([]Node, len(items))
	c.depth++
	for i := 0; i < len(items) && !c.full(); i++ {
		nodes[i], _ = c.component(fmt.Sprintf("%s[%d]", path, i), items[i], ClassLayer).(Node)
	}
	if c.depth--; c.depth > 0 || len(c.errs) > before {
		return nodes
	}
	nodes, errs := Expand(nodes)
	c.errs = append(c.errs, errs...)
	return nodes
}

// repeat reads a repeat block. Its layers are checked once per stage, with that stage's variables.
func (c *checker) repeat(n Node, body any, fields []Field, entry Entry) Node {
	given, _ := body.(map[string]any)
	items, staged := given["stages"].([]any)
	if !staged || len(items) == 0 || given["layers"] == nil {
		n = c.node(n, body, fields, entry)
		if n.Fields["times"] == nil {
			n.Fields["times"] = timesField().Default
		}
		return n
	}
	own := maps.Clone(given)
	own["layers"] = []Node{}
	delete(own, "stages")
	before := len(c.errs)
	n = c.repeat(n, own, fields, entry)
	declared := declare(items)
	var stages []Node
	for i := 0; i < len(items) && len(c.errs) == before; i++ { // later stages would repeat the errors
		stages = append(stages, c.stage(n, i, items[i], given["layers"], declared))
	}
	if len(c.errs) > before {
		return n
	}
	for i, item := range items {
		for _, name := range slices.Sorted(maps.Keys(item.(map[string]any))) {
			if v, ok := declared[name]; ok && !*v.used {
				c.errs.addKey(stages[i].Path, name, "no layer of the block uses $%s; use it, or remove it", name)
			}
		}
	}
	n.Fields["stages"], n.Fields["layers"] = stages, stages[0].Fields["layers"]
	return n
}

// declare returns the variables that any of the stages sets, without values.
func declare(stages []any) map[string]variable {
	declared := map[string]variable{}
	for _, stage := range stages {
		values, _ := stage.(map[string]any)
		for name := range values {
			if name != "name" && name != "times" {
				declared[name] = variable{used: new(bool)}
			}
		}
	}
	return declared
}

// stage reads stage i of a block as a repeat block of its own.
func (c *checker) stage(block Node, i int, item, layers any, declared map[string]variable) Node {
	path := fmt.Sprintf("%s.stages[%d]", block.Path, i)
	values, ok := item.(map[string]any)
	if !ok {
		c.errs.Addf(path, "expected a mapping with name, times or variables, got %s", describe(item))
		return Node{}
	}
	outer, inner := c.variables, map[string]variable{}
	defer func() { c.variables = outer }()
	maps.Copy(inner, outer)
	maps.Copy(inner, declared)
	own := map[string]any{"times": block.Fields["times"]}
	for name, value := range c.substitute(path, values) {
		v, isVariable := declared[name]
		if !isVariable {
			own[name] = value
			continue
		}
		v.value, v.path = located(value, joinPath(path, name))
		inner[name] = v
	}
	args := c.mapping(path, own, []Field{{Name: "name", Type: TypeText}, timesField()})
	c.variables = inner
	nodes := c.value(block.Path+".layers", layers, Field{Type: TypeLayers})
	return Node{Kind: kindRepeat, Name: args.Text("name"), Path: path, Fields: map[string]any{"times": args["times"], "layers": nodes}}
}

// substitute replaces each $NAME among the values of a mapping by its variable. It drops the
// keys whose variable the current stage leaves out, so that they get their defaults.
func (c *checker) substitute(path string, given map[string]any) map[string]any {
	out := maps.Clone(given)
	for _, key := range slices.Sorted(maps.Keys(given)) {
		name, ok := c.reference(given[key])
		if !ok {
			continue
		}
		v, ok := c.variables[name]
		if !ok {
			c.errs.Addf(joinPath(path, key), "no stage sets the variable %q%s", name, suggest.Hint(name, slices.Collect(maps.Keys(c.variables))))
		} else {
			*v.used = true
		}
		if out[key] = v; v.value == nil {
			delete(out, key)
		}
	}
	return out
}

// reference returns NAME if v is $NAME. Outside of stages that is ordinary text.
func (c *checker) reference(v any) (name string, ok bool) {
	text, _ := v.(string)
	name, ok = strings.CutPrefix(text, "$")
	return name, ok && c.variables != nil
}

// located returns the value of a variable with the path where it is written, and any other
// value with the given path.
func located(value any, path string) (any, string) {
	if v, ok := value.(variable); ok {
		return v.value, v.path
	}
	return value, path
}
