// Package op defines layers and losses as Go functions of values, forward only:
//
//	func gated(x op.Value) op.Value {
//		return op.Mul(op.SiLU(op.Dense(x, 128)), op.Dense(x, 128))
//	}
//
//	model, err := op.Model(op.Dense(gated(op.Input("input")), 10))
//
// Nothing is computed here. [Model] and [Loss] turn the calls into layers of the job file, which
// become the fields Model and Loss of a lockstep.Job. Any worker can therefore train
// the job, and predict, serve and export need no code of yours. Gradients follow from the
// operations, and are bit-identical on any cluster.
//
// A [Value] stands for one record, so shapes have no batch axis; the axis -1 is the last. A sequence
// of variable length has its positions on axis 0, and operations apply to each position. Elementwise
// operations broadcast as in NumPy. Shapes follow from the data, so mistakes in them are reported
// when the job is checked against its data. `lockstep layers` lists all layers and their fields.
package op

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Value is an input or the result of an operation. It may be used any number of times; each call
// of a layer with parameters creates new ones. The zero Value is an error.
type Value struct{ *node }

type node struct {
	kind   string // empty for an input
	name   string
	fields map[string]any
	in     []Value
	err    error
	caller string // "main.go:23: "
}

// Input returns an input of the model: "input", or one of the names in data.inputs.
func Input(name string) Value { return Value{&node{name: name}} }

// Option sets a field of a layer.
type Option struct {
	field string
	value any
}

// Set returns the option that gives a field of the job file a value: Set("bias", false).
func Set[T bool | int | float64 | string | []int | []float64](field string, value T) Option {
	return Option{field, value}
}

// Name names a layer, and with it its tensors. Other layers are named by their kind: dense, dense_1.
func Name(name string) Option { return Option{"name", name} }

// Layer applies any layer of the job file, also one that has no function here.
func Layer(kind string, inputs []Value, options ...Option) Value {
	n := &node{kind: kind, in: slices.Clone(inputs), fields: map[string]any{}, caller: caller()}
	for _, o := range options {
		if name, ok := o.value.(string); ok && o.field == "name" {
			n.name = name
		} else if n.fields[o.field] = o.value; o.field == "from" || o.field == "name" {
			n.err = fmt.Errorf("op: %s: %s cannot be set to %v; pass the inputs as values, and the name as text", kind, o.field, o.value)
		}
	}
	if kind == "" || len(inputs) == 0 {
		n.err = fmt.Errorf("op: layer %q needs a kind and at least one input", kind)
	}
	return Value{n}
}

// Model returns the layers that compute the outputs, for the field model of a job. If there are
// several, give them a [Name], by which the job's outputs refer to them.
func Model(outputs ...Value) ([]nn.Node, error) {
	var order []*node
	seen := map[*node]bool{}
	var visit func(v Value, reader string) error
	visit = func(v Value, reader string) (err error) {
		if v.node == nil {
			return fmt.Errorf("op: %s got the zero Value; values come from Input and from operations", reader)
		}
		if seen[v.node] || v.err != nil {
			return v.err
		}
		seen[v.node] = true
		for i := 0; i < len(v.in) && err == nil; i++ {
			err = visit(v.in[i], v.kind)
		}
		order = append(order, v.node)
		return err
	}
	for _, v := range outputs {
		if err := visit(v, "the result"); err != nil {
			return nil, err
		}
	}
	return layers(order)
}

// layers writes nodes that are in the order of computation.
func layers(order []*node) (model []nn.Node, err error) {
	names, previous := nameAll(order), ""
	for _, n := range order {
		if n.kind == "" {
			continue
		}
		layer := nn.Node{Kind: n.kind, Name: names[n], Fields: maps.Clone(n.fields), Path: fmt.Sprintf("%smodel[%d].%s", n.caller, len(model), n.kind)}
		for _, v := range n.in {
			layer.From = append(layer.From, names[v.node])
		}
		if len(n.in) == 1 && n.in[0].kind != "" && layer.From[0] == previous {
			layer.From = nil
		}
		model, previous = append(model, layer), layer.Name
	}
	if model == nil {
		return nil, errors.New("op: there is no operation between the inputs and the result")
	}
	return model, nil
}

// nameAll names the nodes that have no name of their own by their kind and a count.
func nameAll(order []*node) map[*node]string {
	names, taken, counts := map[*node]string{}, map[string]bool{"input": true}, map[string]int{}
	for _, n := range order {
		names[n], taken[n.name] = n.name, true
	}
	for _, n := range order {
		for name := n.kind; names[n] == "" && n.kind != ""; counts[n.kind]++ {
			if count := counts[n.kind]; count > 0 {
				name = n.kind + "_" + strconv.Itoa(count)
			}
			if !taken[name] {
				names[n], taken[name] = name, true
			}
		}
	}
	return names
}

// Task says what a loss compares, and so how the model's outputs become predictions.
type Task string

const (
	// Classes is the task of cross_entropy: the output has a logit for each class, and the target
	// is the number of a class, with the shape (1).
	Classes Task = "cross_entropy"
	// Binary is the task of binary_cross_entropy: the output has a logit for each target, which
	// lies between 0 and 1.
	Binary Task = "binary_cross_entropy"
	// Numbers is the task of mse: the target is numbers, normalized unless data.normalise_target is
	// none. The output has the same shape or, with K numbers for each of T, (K, T); for one that is (K).
	Numbers Task = "mse"
)

// Loss returns a loss for the field loss of a job, or of one of its outputs. f gets the output and
// the target of one record or position, and may use activations and operations without parameters.
// Training minimizes the mean of the result, with the weights and masks of the data.
func Loss(name string, task Task, f func(output, target Value) Value) (nn.Node, error) {
	if f == nil {
		return nn.Node{}, fmt.Errorf("op: the function of the loss %s is nil", name)
	}
	layers, err := Model(f(Input("output"), Input("target")))
	if err != nil {
		return nn.Node{}, fmt.Errorf("loss %s: %w", name, err)
	}
	for i, l := range layers {
		layers[i].Path = strings.Replace(l.Path, "model[", "loss.composed.layers[", 1)
	}
	return nn.Node{Kind: "composed", Path: "loss.composed", Fields: map[string]any{"name": name, "like": string(task), "layers": layers}}, nil
}
