package table

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/images"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// tableNet builds the default network for a table. Each input is encoded as a vector, and an ensemble of MLPs reads all
// vectors, as in TabM. bench/tabular.py measures the result.
type tableNet struct {
	*auto
	records    int // number of training records
	calibrated bool
	linear     bool // true if the model is linear instead of an ensemble of MLPs

	layers list
	taken  []string // names that inputs and layers already use
	texts  []embeddedText
	// features is the estimated total length of the input vectors. macs is the estimated number of multiply-adds per
	// record.
	features, macs int
}

const (
	// smallTable is the number of training records below which a table counts as small. A small table gets a wider
	// network, so that it can fit individual records, and stronger regularization.
	smallTable = 8000
	// fewTexts is the number of training records below which a text classifier uses calibration instead of early
	// stopping. With so little data, the default validation set has fewer than 50 records, and may favor an untrained
	// network. Replacing early stopping gained 0.5 to 4 points of accuracy on four datasets of 100 texts, and lost up
	// to 2.2 points on three others.
	fewTexts = 440
	// wideTable is the number of input features from which the ensemble gets only half as many members.
	wideTable = 512
	// The default training for a table has at most maxTableSteps steps, and at most maxTableMACs multiply-adds in its
	// forward passes. The minimum number of epochs overrides both limits.
	maxTableSteps = 4000
	maxTableMACs  = 400e9
)

// name reserves and returns a unique layer name that is based on the given text.
func (n *tableNet) name(text string) string {
	n.taken = append(n.taken, freeName(text, n.taken))
	return n.taken[len(n.taken)-1]
}

// add appends a layer.
func (n *tableNet) add(kind string, fields object) { n.layers = append(n.layers, object{kind: fields}) }

// addInputs adds the layers that encode all inputs and concatenate them into one vector.
func (n *tableNet) addInputs(inputs map[string][]string) {
	var vectors []string
	names, tied := slices.Sorted(maps.Keys(inputs)), map[string]string{}
	// Add the pretrained encoders first, because workers can cache the outputs of frozen layers only if those layers
	// come first in the model.
	for _, input := range names {
		if model := n.encoder(inputs[input]); model != "" {
			name := n.name(input + "_vector")
			fields := object{"model": model, "mode": "frozen", "normalize": false, "from": input, "name": name}
			if model == n.Auto.Finetune {
				delete(fields, "mode")
			}
			if first, ok := tied[model]; ok {
				fields["tie"] = first
			} else {
				tied[model] = name
			}
			n.add("pretrained", fields)
			vectors, n.features = append(vectors, name), n.features+wideTable
		}
	}
	for _, input := range names {
		if n.encoder(inputs[input]) == "" {
			vectors = append(vectors, n.addInput(input, inputs[input]))
		}
	}
	if len(vectors) > 1 {
		n.add("concat", object{"from": vectors})
	} else if len(n.layers) == 0 {
		n.add("flatten", object{"from": vectors[0]})
	}
}

// encoder returns the name of the pretrained model that encodes the given columns, or an empty string if there is none.
func (n *tableNet) encoder(columns []string) string {
	return map[string]string{profile.Text: n.Auto.TextEncoder, profile.Image: n.Auto.ImageEncoder}[n.Table.Column(columns[0]).Type]
}

// addInput adds the layers that encode one input as a vector, and returns the name of that vector.
func (n *tableNet) addInput(input string, columns []string) string {
	name := n.name(input + "_vector")
	switch kind := n.Table.Column(columns[0]).Type; {
	case kind == profile.Text:
		n.addText(input, name, n.Table.Column(columns[0]))
	case kind == profile.Image:
		n.features, n.macs = n.features+128, n.macs+10e6
		n.Set("data.image.size", images.Side)
		n.layers = append(n.layers, images.ConvNet(input, name)...)
	case kind == draft.TypeID:
		n.features += 8 * len(columns)
		fields := object{"dim": 8, "deviation": 0.01, "from": input}
		// Lower the embedding's learning rate in a small table. Each id has only a few rows, which the embedding would
		// memorize before the network learns from the other columns.
		if n.records < smallTable {
			fields["lr_factor"] = 0.1
		}
		n.add("embedding", fields)
		// An unknown id has a vector near zero. Hide some ids in training too, so that the network learns to use the other
		// columns then. On three panels, a higher rate helped new ids little more, and cost accuracy on known ones.
		if n.hidesIDs(columns) {
			n.add("spatial_dropout", object{"rate": 0.1, "name": n.name(hiddenIDs)})
		}
		n.add("flatten", object{"name": name})
	case !slices.ContainsFunc(columns, n.isUnbinned):
		dim := min(max(256/len(columns), 2), 8)
		n.features += dim * len(columns)
		n.add("piecewise_linear", object{"dim": dim, "bins": min(max(n.records/64, 4), 48), "from": input, "name": name})
	default:
		for _, column := range columns {
			c := n.Table.Column(column)
			n.features += cmp.Or(c.Length, int(min(c.Distinct, profile.MaxOneHot)))
		}
		return input
	}
	return name
}

// hiddenIDs is the name of the layer that hides some ids during training.
const hiddenIDs = "hidden_ids"

// hidesIDs reports whether the embedding of the given columns gets dropout. A continued model must keep its layers,
// because their positions name its weights.
func (n *tableNet) hidesIDs(columns []string) bool {
	if n.start != nil {
		return slices.ContainsFunc(n.start.Net.Model, func(l nn.Node) bool { return l.Name == hiddenIDs })
	}
	return slices.Contains(columns, n.groups)
}

// isUnbinned reports whether a column is neither a number nor a date.
func (n *tableNet) isUnbinned(column string) bool {
	kind := n.Table.Column(column).Type
	return kind != profile.Number && kind != profile.Date
}

// addBody adds the hidden layers.
func (n *tableNet) addBody() {
	members, width, depth, dropout := 8, 128, 3, 0.1
	if n.records < smallTable {
		width, depth, dropout = 256, 2, 0.2
	}
	if n.features >= wideTable {
		members /= 2
	}
	n.layers = append(n.layers, object{"ensemble": members})
	for range depth {
		n.layers = append(n.layers, object{"dense": width}, "relu", object{"dropout": dropout})
	}
	n.macs += members * width * (n.features + (depth-1)*width)
}

// hasOneHead reports whether one layer with one loss predicts all targets.
func (n *tableNet) hasOneHead(targets []profile.Column) bool {
	return !n.Has("outputs") && (len(targets) == 1 || n.Has("loss"))
}

// addHeads adds an output layer of the given kind for each target, and sets its loss and metrics.
func (n *tableNet) addHeads(kind string, targets []profile.Column) {
	var head object
	// Initialize a linear model's weights to zero. With fewer rows than columns, many directions are not spanned by any
	// training row, and random weights would never be corrected in them.
	if n.linear {
		head = object{"init": "zeros"}
	}

	if n.hasOneHead(targets) {
		loss, metrics := autoObjective(targets[0].Task, objective.BaseLoss(n.Net.Loss))
		if n.linear {
			n.add(kind, head)
		} else {
			n.layers = append(n.layers, kind)
		}
		n.Set("loss", n.smoothed(loss))
		if len(metrics) > 0 {
			n.Set("metrics", append(metrics, n.rankMetrics(targets)...))
		}
		return
	}
	hidden, outputs := n.name("hidden"), list{}
	n.add("identity", object{"name": hidden})
	for _, o := range n.Net.Outputs {
		n.add(kind, draft.Overlay(head, object{"from": hidden, "name": o.From}))
	}
	if n.Has("outputs") {
		return
	}
	for _, t := range targets {
		loss, metrics := autoObjective(t.Task, "")
		name := n.name(t.Name)
		n.add(kind, draft.Overlay(head, object{"from": hidden, "name": name}))
		outputs = append(outputs, object{"from": name, "target": t.Name, "loss": n.smoothed(loss), "metrics": append(metrics, n.rankMetrics([]profile.Column{t})...)})
	}
	n.Set("outputs", outputs)
}

// smoothed adds label smoothing to the loss of a linear classifier.
func (n *tableNet) smoothed(loss string) any {
	if n.linear && loss == "cross_entropy" {
		return object{loss: object{"label_smoothing": 0.1}}
	}
	return loss
}

// training returns the default training settings for the table's network.
func (n *tableNet) training() draft.AutoTraining {
	t := draft.AutoTraining{Optimizer: object{"lr": 0.01, "weight_decay": 0.05}, Average: true, MinEpochs: 3, MaxEpochs: 60}
	t.Sizing = draft.Sizing{Batch: 128, MaxBatch: 4096, EnoughSteps: maxTableSteps, Lane: 32}
	if n.records < smallTable {
		t.Optimizer = object{"lr": 0.005, "weight_decay": 0.1}
	}
	switch {
	case n.records < 800:
		t.Batch = 32
	case n.records < 2500:
		t.Batch = 64
	case n.records > 50_000: // The batch size grows with the table, and reaches 512 at 100,000 records.
		t.Batch = draft.RoundBatch(min(128+384*(n.records/1000-50)/50, 512))
	}
	if slices.ContainsFunc(n.Table.Columns, func(c profile.Column) bool { return c.Type == profile.Image }) {
		t.MaxBatch = 512 // The image encoder has batch_norm, which needs memory for the whole batch.
	}
	if n.calibrated && n.Auto.TextEncoder != "" && n.records < fewTexts {
		t.LastEpoch = !n.Has("data.validation")
		if !t.LastEpoch && !n.Has("early_stop") {
			n.Note("the job has a validation set (data.validation), so early stopping (early_stop.patience) is turned on; otherwise the model of the last epoch would be kept")
		}
	}
	t.Steps = min(maxTableSteps, maxTableMACs/(n.macs*t.Batch))
	return t
}

// autoObjective returns the default loss and metrics for a target. The second argument is the loss that the job
// specifies, or empty. The metrics are chosen to suit that loss.
func autoObjective(target profile.Task, given string) (loss string, metrics list) {
	goal := cmp.Or(map[profile.Task]draft.Goal{profile.Binary: draft.TwoClasses, profile.Multiclass: draft.Classes, profile.Multilabel: draft.Labels}[target], draft.Numbers)
	switch o := goal.Objective(); {
	case given == "quantile":
		return given, list{"rmse", "mae", "coverage"}
	case goal == draft.Labels && given != "" && given != o.Loss:
		return given, nil
	default:
		return o.Loss, slices.Concat(o.Metrics, map[draft.Goal]list{draft.Classes: {"f1"}, draft.TwoClasses: {"roc_auc"}, draft.Numbers: {"r2"}}[goal])
	}
}

// rankMetrics returns the metrics that an output with the given targets reports beside those of autoObjective. Accuracy
// and ROC AUC both flatter a model of a rare class. Models that score texts are usually compared by rank correlation.
func (n *tableNet) rankMetrics(targets []profile.Column) list {
	switch t := targets[0]; {
	case len(targets) > 1:
	case t.Task == profile.Binary && len(t.Examples) == 2 && 4*t.Examples[1].Count < t.Examples[0].Count:
		return list{"average_precision"}
	case t.Type == profile.Number && n.Auto.Finetune != "":
		return list{"spearman"}
	}
	return nil
}
