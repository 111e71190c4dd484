package schema

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// These are the kinds of blocks.
const (
	kindResidual = "residual"
	kindRepeat   = "repeat"
)

// These constants limit the expansion of blocks. Without them, a few lines of nested repeat blocks could produce an
// arbitrarily large model.
const (
	maxExpandedLayers = 4096
	maxBlockDepth     = 16
	maxNameLength     = 255
)

// Blocks lists the kinds of blocks, such as residual. A block is an entry of a model that stands for several layers.
// Blocks are not part of nn.Catalogue, because they are expanded before the layers are fitted to the data.
func Blocks() []Entry {
	return []Entry{
		{Name: kindResidual, Class: classBlock, Summary: "residual connection: adds the block's input to the output of its layers", Fields: []Field{
			{Name: "layers", Type: TypeLayers, Required: true, Short: true, Summary: "the residual branch"},
			{Name: "shortcut", Type: TypeLayers, Summary: "layers for the skip connection, which you need if the branch changes the shape. The default is the identity"},
		}},
		{Name: kindRepeat, Class: classBlock, Summary: "repeats layers, each time with parameters of their own", Fields: []Field{
			{Name: "layers", Type: TypeLayers, Required: true, Summary: "the layers of one repetition"},
			timesField(),
			{Name: "stages", Type: typeStages,
				Summary: "divides the repetitions into stages with different settings. Each stage can have its own `name` and `times`, and sets variables " +
					"that the layers refer to as $NAME"},
		}},
	}
}

func timesField() Field {
	return Integer("times", 1, "number of repetitions").AtLeast(1).AtMost(maxExpandedLayers)
}

// Residual returns a block that adds its input to the output of the given layers. If shortcut layers are given, the
// input passes through them before it is added.
func Residual(layers []Node, shortcut ...Node) Node {
	return Node{Kind: kindResidual, Fields: map[string]any{"layers": layers, "shortcut": shortcut}}
}

// Repeat returns a block that repeats the given layers a number of times. The layer names in repetition i have the
// prefix "NAME.i.", where NAME is the block's name.
func Repeat(name string, times int, layers ...Node) Node {
	return Node{Kind: kindRepeat, Name: name, Fields: map[string]any{"layers": layers, "times": times}}
}

// isBlock reports whether n is a residual or repeat block. It also checks the fields, because a program may define a
// custom layer with one of these names.
func (n Node) isBlock() bool {
	_, ok := n.Fields["layers"].([]Node)
	return ok && (n.Kind == kindResidual || n.Kind == kindRepeat)
}

// ExpandBlocks replaces the blocks of a model by plain layers, as nn.NewPlan does. A model without blocks is returned
// unchanged.
//
// Every layer of an expanded model has a name. A layer without a name of its own is named after its kind, with a
// counter if needed, as in dense and dense_1. Each repetition and each named residual block forms a scope, whose name
// is the prefix of the names inside it. The fields from and tie look up names from the innermost scope outwards. The
// name of a block refers to the block's output.
func ExpandBlocks(model []Node) ([]Node, Errors) {
	if !slices.ContainsFunc(model, Node.isBlock) {
		return model, nil
	}
	e := expander{outputs: map[string]string{}}
	e.sequence(newScope(nil, "", model), model, "")
	for _, name := range slices.Sorted(maps.Keys(e.outputs)) {
		if i := slices.IndexFunc(e.layers, func(n Node) bool { return n.Name == e.outputs[name] }); i >= 0 && e.layers[i].Name != name {
			e.layers[i].Blocks = append(slices.Clip(e.layers[i].Blocks), name)
		}
	}
	return e.layers, e.errs
}

// scope is a namespace of layers.
type scope struct {
	outer      *scope
	prefix     string          // the prefix of all full names in the scope; empty, or ending in a dot
	repetition string          // the full name of the innermost enclosing repetition of a repeat block, for error messages
	taken      map[string]bool // the names that are in use within the scope, without the prefix
}

// newScope returns a scope with the given full name. It reserves the explicit names of the layers in advance, so that
// no generated name collides with one of them.
func newScope(outer *scope, name string, layers []Node) *scope {
	s := &scope{outer: outer, taken: map[string]bool{}}
	if outer != nil {
		s.prefix, s.repetition = name+".", outer.repetition
	}
	s.reserve(layers)
	return s
}

func (s *scope) reserve(layers []Node) {
	for _, n := range layers {
		if n.Name != "" {
			s.taken[n.Name] = true
		} else if n.isBlock() && n.Kind == kindResidual {
			s.reserve(n.branches())
		}
	}
}

// branches returns the layers of a residual block, followed by those of its shortcut.
func (n Node) branches() []Node {
	return slices.Concat(Args(n.Fields).Nodes("layers"), Args(n.Fields).Nodes("shortcut"))
}

// fullName returns the name of n, including the prefix of the scope. If n has no name, fullName generates one from its
// kind.
func (s *scope) fullName(n Node) string {
	name := cmp.Or(n.Name, n.Kind)
	for i := 1; n.Name == "" && s.taken[name]; i++ {
		name = n.Kind + "_" + strconv.Itoa(i)
	}
	s.taken[name] = true
	return s.prefix + name
}

// expander flattens nested blocks into a list of plain layers. It stops at the first error.
type expander struct {
	layers []Node
	// outputs maps the full name of each block, and of each explicitly named layer, to the name of the layer that
	// computes its output.
	outputs map[string]string
	errs    Errors
}

// sequence expands a list of layers and blocks. Unless the first of them specifies its own input, it reads the layer
// whose name is the last argument. If that name is empty, it reads the most recently added layer.
func (e *expander) sequence(s *scope, layers []Node, from string) {
	for _, n := range layers {
		if len(e.errs) > 0 {
			return
		}
		n.From = slices.Clone(n.From)
		for i, name := range n.From {
			n.From[i] = e.resolve(s, name)
		}
		if len(n.From) == 0 && from != "" {
			n.From = []string{from}
		}
		from = ""
		switch {
		case !n.isBlock():
			e.layer(s, n)
		case len(n.From) > 1:
			e.errs.Addf(n.Path+".from", "a block takes one input, but from lists %d; join them first, with add or concat", len(n.From))
		case len(Args(n.Fields).Nodes("layers")) == 0:
			e.errs.Addf(n.Path, "%s has no layers; give at least one", n.Kind)
		case n.Kind == kindResidual:
			e.residual(s, n)
		default:
			e.repeat(s, n)
		}
	}
}

// resolve looks up a name from scope s outwards, and returns the full name of the layer that it refers to. A name that
// is not found is returned unchanged. It may be a full name already, an input of the network, or a mistake that NewPlan
// will report.
func (e *expander) resolve(s *scope, name string) string {
	for ; s != nil; s = s.outer {
		if layer, ok := e.outputs[s.prefix+name]; ok {
			return layer
		}
	}
	return name
}

// last returns the name of the most recently added layer, or "input" if there is none yet.
func (e *expander) last() string {
	if len(e.layers) == 0 {
		return "input"
	}
	return e.layers[len(e.layers)-1].Name
}

// define makes the given full name refer to the most recently added layer. It reports an error if the name is already
// in use.
func (e *expander) define(name, path string) {
	if _, taken := e.outputs[name]; taken {
		e.errs.Addf(path+".name", "the name %q is taken; choose another name", name)
	}
	e.outputs[name] = e.last()
}

func (e *expander) layer(s *scope, n Node) {
	named, path := n.Name != "", n.Path
	n.Name = s.fullName(n)
	switch {
	case len(e.errs) > 0:
		return
	case len(e.layers) == maxExpandedLayers:
		e.errs.Addf(path, "the blocks expand to more than %d layers; repeat them less often", maxExpandedLayers)
	case len(n.Name) > maxNameLength:
		e.errs.Addf(path, "the full name of this layer, which includes the names of its blocks, exceeds %d bytes; shorten the names", maxNameLength)
	}
	if tie, ok := n.Fields["tie"].(string); ok {
		n.Fields = maps.Clone(n.Fields)
		n.Fields["tie"] = e.resolve(s, tie)
	}
	if s.repetition != "" {
		n.Path += " (in " + s.repetition + ")"
	}
	e.layers = append(e.layers, n)
	if named {
		e.define(n.Name, path)
	}
}

// residual expands a residual block into its branch, its shortcut, and an add layer that sums the two. The add layer
// gets the block's name.
func (e *expander) residual(s *scope, n Node) {
	from := strings.Join(n.From, "")
	input, inner := cmp.Or(from, e.last()), s
	if n.Name != "" {
		inner = newScope(s, s.prefix+n.Name, n.branches())
	}
	e.sequence(inner, Args(n.Fields).Nodes("layers"), from)
	branch := e.last()
	if shortcut := Args(n.Fields).Nodes("shortcut"); len(shortcut) > 0 {
		e.sequence(inner, shortcut, input)
		input = e.last()
	}
	e.layer(s, Node{Kind: "add", Name: n.Name, From: []string{branch, input}, Path: n.Path})
}

// repeat expands a repeat block into the repetitions of all its stages. Stages with the same name share one sequence of
// repetition numbers.
func (e *expander) repeat(s *scope, n Node) {
	from, block := strings.Join(n.From, ""), s.fullName(n)
	stages := Args(n.Fields).Nodes("stages")
	if stages == nil {
		stages = []Node{n}
	}
	counts := map[string]int{}
	for _, stage := range stages {
		name, layers := block, Args(stage.Fields).Nodes("layers")
		if stage.Name != "" {
			name = s.prefix + stage.Name
		}
		args, errs := Check(stage.Path, map[string]any{"times": stage.Fields["times"]}, []Field{timesField()}, nil)
		e.errs = append(e.errs, errs...)
		for i := 0; i < args.Int("times") && len(e.errs) == 0; i++ {
			inner := newScope(s, name+"."+strconv.Itoa(counts[name]), layers)
			inner.repetition = strings.TrimSuffix(inner.prefix, ".")
			e.sequence(inner, layers, from)
			e.outputs[inner.repetition], from = e.last(), ""
			counts[name]++
			if counts[name] == 1 && len(e.errs) == 0 {
				e.define(name, stage.Path)
			}
			e.outputs[name] = e.last()
		}
	}
	if n.Name != "" {
		e.outputs[block] = e.last()
	}
}
