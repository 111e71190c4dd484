package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// typeStages is the type of the field "stages" of a repeat block. It is a list of mappings with arbitrary keys.
const typeStages = "stages"

// variable is the value that one stage of a repeat block assigns to a $NAME in the block's layers.
type variable struct {
	value any    // nil if this stage does not set the variable
	path  string // where the job sets the value, for error messages
	used  *bool  // whether any layer refers to the variable; shared by all stages of the block
}

// layers reads a list of layers and blocks. For the outermost list, it also expands the blocks into plain layers.
func (c *checker) layers(path string, items []any) []Node {
	if c.depth > 0 {
		c.inBlocks += len(items)
	}
	switch {
	case c.tooLarge:
		return nil
	// Allow twice the limit on layers here, because inBlocks counts nested blocks as well as layers.
	case c.depth > maxBlockDepth || c.inBlocks > 2*maxExpandedLayers:
		c.tooLarge = true
		c.errs.Addf(path, "the blocks expand to more than %d layers or are nested more than %d levels deep; use fewer layers or levels", maxExpandedLayers, maxBlockDepth)
		return nil
	}
	before := len(c.errs)
	nodes := make([]Node, len(items))
	c.depth++
	for i := 0; i < len(items) && !c.full(); i++ {
		nodes[i], _ = c.component(fmt.Sprintf("%s[%d]", path, i), items[i], ClassLayer).(Node)
	}
	c.depth--
	if c.depth > 0 || len(c.errs) > before {
		return nodes
	}
	nodes, errs := ExpandBlocks(nodes)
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
	// Stop at the first stage with errors, because later stages would only repeat them.
	for i := 0; i < len(items) && len(c.errs) == before; i++ {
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

// declare returns an entry for every $NAME variable that any stage of a repeat block sets. The entries have no values
// yet.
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

// stage reads stage i of a repeat block, and returns it as a repeat block of its own, with the stage's variables
// substituted into the layers.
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

// substitute replaces each value of the form $NAME in a mapping by that variable. If the current stage does not set the
// variable, substitute removes the key, so that the field gets its default.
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
		out[key] = v
		if v.value == nil {
			delete(out, key)
		}
	}
	return out
}

// reference returns NAME if v is a string of the form $NAME. Outside of the stages of a repeat block, such a string is
// ordinary text, and ok is false.
func (c *checker) reference(v any) (name string, ok bool) {
	text, _ := v.(string)
	name, ok = strings.CutPrefix(text, "$")
	return name, ok && c.variables != nil
}

// located returns the value of a repeat block's $NAME variable, and the path at which the job sets it, so that errors
// point there. An argument that is not a variable is returned unchanged, with the given path.
func located(value any, path string) (any, string) {
	if v, ok := value.(variable); ok {
		return v.value, v.path
	}
	return value, path
}
