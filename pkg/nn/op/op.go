// Package op lets you define layers and losses as Go functions. You write only the forward pass:
//
//	func gated(x op.Value) op.Value {
//		return op.Mul(op.SiLU(op.Dense(x, 128)), op.Dense(x, 128))
//	}
//
//	model, err := op.Model(op.Dense(gated(op.Input("input")), 10))
//
// The functions of this package only record a graph and compute nothing. [Model] and [Loss] convert that graph into
// ordinary job file layers, which you assign to the fields Model and Loss of a lockstep.Job. Any worker can therefore
// train the job, and the commands predict, serve and export need none of your code. Gradients are derived
// automatically, and are bit-identical on any cluster.
//
// A [Value] represents a single record, so shapes have no batch axis. Axis -1 is the last axis. A sequence of variable
// length has its positions on axis 0, and operations apply to each position. Elementwise operations broadcast as in
// NumPy.
//
// Shapes are inferred from the data, so shape errors are not reported until the job is checked against its data.
// `lockstep layers` lists all layers and their fields.
//
// # Examples
//
// [Layer] applies any layer that has no function of its own. This fine-tunes a pretrained backbone on an input that
// data.inputs names "text":
//
//	h := op.Layer("pretrained", []op.Value{op.Input("text")}, op.Set("model", "hf://owner/name"), op.Set("mode", "lora"))
//
// Attention pooling over a text h ignores the padding, but the text must not be empty:
//
//	e := op.Exp(op.Dense(op.Tanh(h), 1))
//	pooled := op.Div(op.SequencePool(op.Mul(e, h)), op.SequencePool(e))
//
// A loss can turn a class number into a one-hot vector, here for three classes:
//
//	oneHot := op.Equal(class, op.Constant(logits, 0, 1, 2))
//
// To set the loss of one of several outputs, add this override to Job.Set:
//
//	job.Setting{Path: "outputs[0].loss", Value: loss}.Override()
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

// Value is a model input or the result of an operation. It may be used any number of times. Each call of a function
// that has trained parameters, such as [Dense], creates new parameters. The zero Value is invalid.
type Value struct{ *node }

type node struct {
	kind   string // kind is the type of layer, such as "dense". It is empty for a model input.
	name   string
	fields map[string]any
	in     []Value
	err    error
	caller string // caller is the source location that created the node, such as "main.go:23: ", for error messages.
}

// Input returns the model input with the given name, which is "input" or one of the names in the job's data.inputs.
func Input(name string) Value { return Value{&node{name: name}} }

// Option sets a field of a layer.
type Option struct {
	field string
	value any
}

// Set returns an option that sets one of a layer's job file fields, for example Set("bias", false).
func Set[T bool | int | float64 | string | []int | []float64](field string, value T) Option {
	return Option{field, value}
}

// Name returns an option that sets the name of a layer, which is also the prefix of its tensor names. Layers without a
// name are named after their kind: dense, dense_1, and so on.
func Name(name string) Option { return Option{"name", name} }

// Layer applies a layer of any kind that a job file supports, including kinds for which this package has no function.
func Layer(kind string, inputs []Value, options ...Option) Value {
	n := &node{kind: kind, in: slices.Clone(inputs), fields: map[string]any{}, caller: caller()}
	for _, o := range options {
		if name, ok := o.value.(string); ok && o.field == "name" {
			n.name = name
			continue
		}
		n.fields[o.field] = o.value
		if o.field == "from" || o.field == "name" {
			n.err = fmt.Errorf("op: %s: %s cannot be set to %v; pass the inputs as values, and the name as text", kind, o.field, o.value)
		}
	}
	if kind == "" || len(inputs) == 0 {
		n.err = fmt.Errorf("op: layer %q needs a kind and at least one input", kind)
	}
	return Value{n}
}

// Model returns the layers that compute the given outputs, for use as the model of a job. If there are several outputs,
// give each a [Name], so that the job's outputs section can refer to it.
func Model(outputs ...Value) ([]nn.Node, error) {
	var order []*node
	seen := map[*node]bool{}
	var visit func(v Value, reader string) error
	visit = func(v Value, reader string) (err error) {
		if v.node == nil {
			return fmt.Errorf("op: %s got the zero Value, which is uninitialized; pass a Value that Input or another operation returned", reader)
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

// layers converts graph nodes, which must be in topological order, to the layers of a job file.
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

// nameAll returns a name for every node. A node without an explicit name is named after its kind, with a counter to
// make it unique.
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

// Task specifies what kind of output and target a loss compares. It also determines how the model's outputs are
// converted to predictions.
type Task string

const (
	// Classes is classification, as with the loss cross_entropy. The output has one logit per class. The target is a
	// class index with the shape (1).
	Classes Task = "cross_entropy"
	// Binary is binary or multi-label classification, as with the loss binary_cross_entropy. The output has one logit
	// per target value, and each target value lies between 0 and 1.
	Binary Task = "binary_cross_entropy"
	// Numbers is regression, as with the loss mse. The target is normalized unless data.normalise_target is none. The
	// output normally has the shape of the target. If the model predicts K values for each of T target numbers, the
	// output has the shape (K, T), or (K) if T is 1.
	Numbers Task = "mse"
)

// Loss returns a custom loss for a job or for one of its outputs. f receives the output and the target of one record or
// position. It may use activations and operations that have no parameters. Training minimizes the mean of f's result,
// taking the weights and masks of the data into account.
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
