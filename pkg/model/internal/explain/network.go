package explain

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These are the names of the layers that this package inserts into a network.
const (
	tapPrefix = "explained:"
	scoreKind = "explain"
)

// network is a model in inference mode, in a form in which layers can be inserted anywhere. Its blocks are expanded
// into single layers, and every layer has an explicit name, inputs and size.
type network struct {
	spec    nn.Spec
	in      nn.Input
	rows    []nn.Row // rows holds the shapes of each layer: rows[i] describes the layer spec.Model[i].
	outputs []nn.ModelOutput
}

func newNetwork(spec nn.Spec, in nn.Input) (*network, error) {
	plan, err := nn.NewPlan(spec, in)
	if err == nil {
		spec.Model, err = schema.Expand(spec.Model)
	}
	if err != nil {
		return nil, err
	}
	spec.Model = slices.Clone(spec.Model)
	net := &network{spec: spec, in: in, rows: plan.Table()[:len(spec.Model)], outputs: plan.Outputs()}
	previous := in.AllFeatures()[0].Name
	for i := range spec.Model {
		n := &spec.Model[i]
		n.Name, n.From = cmp.Or(n.Name, "layer:"+strconv.Itoa(i)), slices.Clone(n.From)
		if len(n.From) == 0 {
			n.From = []string{previous}
		}
		for j, from := range n.From {
			if from == record.InputName && len(in.AllFeatures()) == 1 && net.layer(from) == nil {
				n.From[j] = in.AllFeatures()[0].Name
			}
		}
		previous = n.Name
		set := func(field string, value any) {
			fields := map[string]any{}
			maps.Copy(fields, n.Fields)
			fields[field], n.Fields = value, fields
		}
		switch shape := net.rows[i].Output; n.Kind {
		case "dropout", "spatial_dropout", "gaussian_noise":
			n.Kind, n.Fields = "identity", nil
		case "dot_product_attention":
			set("dropout", 0.0)
		case "batch_norm":
			// A batch_norm layer without affine parameters cannot be frozen by a parameter group, so freeze it
			// directly.
			if n.Fields["affine"] == false {
				set("lr_factor", 0.0)
			}
		case "dense", "ensemble_head":
			set("units", shape[len(shape)-1])
		}
	}
	return net, nil
}

// layer returns the layer with a name, or nil if the name is that of an input.
func (net *network) layer(name string) *nn.Node {
	if i := slices.IndexFunc(net.spec.Model, func(n nn.Node) bool { return n.Name == name }); i >= 0 {
		return &net.spec.Model[i]
	}
	return nil
}

// inputTaps returns the layers to insert for recording activations and gradients (taps), as integrated gradients need
// them. There is one for each numeric input, and one for each embedding layer that reads input tokens.
func (net *network) inputTaps() (taps []*tap) {
	features := net.in.AllFeatures()
	for i, f := range features {
		if f.Tokens == 0 {
			taps = append(taps, &tap{after: f.Name, feature: i, column: -1})
		}
	}
	for _, n := range net.spec.Model {
		if n.Kind != "embedding" {
			continue
		}
		source := n.From[0]
		for l := net.layer(source); l != nil && slices.Contains([]string{"identity", "reshape", "flatten"}, l.Kind); l = net.layer(source) {
			source = l.From[0]
		}
		t := &tap{after: n.Name, column: -1, feature: slices.IndexFunc(features, func(f nn.Feature) bool { return f.Name == source })}
		if t.feature < 0 || features[t.feature].Tokens == 0 { // Skip an embedding whose IDs are computed by other layers.
			continue
		}
		if column, ok := n.Fields["column"].(int64); ok && !features[t.feature].Variable {
			t.column = int(column)
		}
		taps = append(taps, t)
	}
	return taps
}

// scored returns the layer that computes the number to explain, such as the log-odds of a class, from the network
// output with the given index. The layer also takes all other outputs as inputs, because a plan must not have unused
// layers.
func (net *network) scored(output int) nn.Node {
	var layers []string
	for _, o := range net.outputs {
		layers = append(layers, cmp.Or(o.Layer, net.spec.Model[len(net.spec.Model)-1].Name))
	}
	first := layers[output]
	if net.outputs[output].InLoss {
		first = net.layer(first).From[0]
	}
	return nn.Node{Kind: scoreKind, From: append([]string{first}, layers...), Path: "explain"}
}

// tapped returns a plan of the network with additional layers. Each tap is a layer that records an activation and its
// gradient, and is inserted after that activation. A final layer computes the number to explain. All parameters are
// frozen except for one dummy parameter per tap, so backpropagation reaches the taps and goes no further.
func (net *network) tapped(taps []*tap, s *score, output int) (*nn.Plan, error) {
	spec := nn.Spec{Model: append(slices.Clone(net.spec.Model), net.scored(output)), Lanes: 1, Epochs: 1, StepsPerEpoch: 1,
		Recipe: nn.Node{Kind: scoreKind}, Loss: nn.Node{Kind: "mse"}, Optimizer: nn.Node{Kind: "sgd"},
		Custom: nn.Kinds{Layers: append(slices.Clone(net.spec.Custom.Layers), s.layerKind()), Recipes: []nn.RecipeKind{s.recipeKind()}},
		Groups: []nn.Group{{Match: []*regexp.Regexp{regexp.MustCompile(tapPrefix + ".*")}, LRFactor: 1}, {Match: []*regexp.Regexp{regexp.MustCompile(".*")}}}}
	for k, t := range taps {
		name := tapPrefix + strconv.Itoa(k)
		for _, n := range spec.Model {
			for j, from := range n.From {
				if from == t.after {
					n.From[j] = name
				}
			}
		}
		at := 1 + slices.IndexFunc(spec.Model, func(n nn.Node) bool { return n.Name == t.after })
		spec.Model = slices.Insert(spec.Model, at, nn.Node{Kind: name, Name: name, From: []string{t.after}, Path: "explain"})
		spec.Custom.Layers = append(spec.Custom.Layers, t.kind(name))
	}
	in := net.in
	in.Targets = []nn.Target{{Kind: nn.TargetValue}}
	return nn.NewPlan(spec, in)
}
