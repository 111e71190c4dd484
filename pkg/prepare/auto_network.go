package prepare

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

// tableNet builds the default network of a table: each input becomes a vector, and an MLP reads them all.
type tableNet struct {
	*auto
	records int // for training

	layers list
	taken  []string // the names of inputs and layers
}

// name returns a new name for a layer.
func (n *tableNet) name(text string) string {
	n.taken = append(n.taken, freeName(text, n.taken))
	return n.taken[len(n.taken)-1]
}

// add appends a layer.
func (n *tableNet) add(kind string, fields object) { n.layers = append(n.layers, object{kind: fields}) }

// addInputs adds the layers that make one vector of the inputs.
func (n *tableNet) addInputs(inputs map[string][]string) {
	var vectors []string
	for _, input := range slices.Sorted(maps.Keys(inputs)) {
		vectors = append(vectors, n.addInput(input, inputs[input]))
	}
	if len(vectors) > 1 {
		n.add("concat", object{"from": vectors})
	} else if len(n.layers) == 0 {
		n.add("flatten", object{"from": vectors[0]})
	}
}

// addInput adds the layers that make a vector of an input, and returns the name of that vector.
func (n *tableNet) addInput(input string, columns []string) string {
	name := n.name(input + "_vector")
	switch kind := n.table.Column(columns[0]).Type; {
	case kind == profile.Text && n.Auto.TextEncoder != "":
		n.add("pretrained", object{"model": n.Auto.TextEncoder, "mode": "frozen", "from": input, "name": name})
	case kind == profile.Image && n.Auto.ImageEncoder != "":
		n.add("pretrained", object{"model": n.Auto.ImageEncoder, "mode": "frozen", "from": input, "name": name})
	case kind == profile.Text:
		n.add("embedding", object{"dim": 32, "deviation": 0.01, "from": input})
		n.add("sequence_pool", object{"kind": "mean", "name": name})
	case kind == profile.Image:
		n.set("data.image", object{"size": autoImageSide})
		n.layers = append(n.layers, convNet(input, name)...)
	case kind == typeID:
		n.add("embedding", object{"dim": 8, "deviation": 0.01, "from": input})
		n.add("flatten", object{"name": name})
	default:
		return input
	}
	return name
}

// addBody adds the hidden layers.
func (n *tableNet) addBody() {
	n.layers = append(n.layers, object{"dense": 128}, "relu", object{"dense": 128}, "relu")
}

// addHeads adds the last layer for each target, with its loss and metrics.
func (n *tableNet) addHeads(targets []profile.Column) {
	if !n.Has("outputs") && (len(targets) == 1 || n.Has("loss")) {
		loss, metrics := objective(targets[0].Task, n.Net.Loss.Kind)
		n.add("dense", object{})
		if n.set("loss", loss); len(metrics) > 0 {
			n.set("metrics", metrics)
		}
		return
	}
	hidden, outputs := n.name("hidden"), list{}
	n.add("flatten", object{"name": hidden})
	for _, o := range n.Net.Outputs {
		n.add("dense", object{"from": hidden, "name": o.From})
	}
	if n.Has("outputs") {
		return
	}
	for _, t := range targets {
		loss, metrics := objective(t.Task, "")
		name := n.name(t.Name)
		n.add("dense", object{"from": hidden, "name": name})
		outputs = append(outputs, object{"from": name, "target": t.Name, "loss": loss, "metrics": metrics})
	}
	n.set("outputs", outputs)
}

// objective returns the default loss of a task, and the metrics that go with the given loss, which may be empty.
func objective(task profile.Task, given string) (loss string, metrics list) {
	switch {
	case given == "quantile":
		return given, list{"rmse", "mae", "coverage"}
	case task == profile.Binary:
		return "cross_entropy", list{"accuracy", "roc_auc"}
	case task == profile.Multiclass:
		return "cross_entropy", list{"accuracy", "f1"}
	case task == profile.Multilabel:
		return "binary_cross_entropy", list{"rmse"}
	}
	return "mse", list{"rmse", "mae", "r2"}
}

// training returns the defaults of training.
func (n *tableNet) training() autoTraining {
	return autoTraining{optimizer: object{"lr": 0.003, "weight_decay": 0.01}, batch: 128, steps: 3000, minEpochs: 2, maxEpochs: 100}
}
