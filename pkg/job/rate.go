package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file handles the override "lr", which sets the learning rate of whichever optimizer the job has.
//
// The override is always deferred until all others have been applied, so that "lr=0.1" and "optimizer=sgd" can be given
// in either order. If the job leaves its optimizer open, the override waits further, until the default is chosen.

// applyRate sets the learning rate of the job's optimizer. It returns false if the job has no optimizer yet, and the
// override must wait.
func (r Reader) applyRate(root *node, rate entry, ps *problems) bool {
	kind := optimizerKind(root)
	if kind == "" {
		return rate.value.isNull() // Without an optimizer, there is no rate to remove.
	}

	r.assign(root, []seg{{"optimizer", -1}, {kind, -1}, {"lr", -1}}, rate.at, rate.value, ps)
	return true
}

// optimizerKind returns the name of the job's optimizer, such as "adamw", or "" if the job has none.
func optimizerKind(root *node) string {
	optimizer := root.field("optimizer")
	if optimizer != nil && len(optimizer.entries) == 1 {
		return optimizer.entries[0].key
	}
	kind, _ := scalarOf(optimizer).(string)
	return kind
}

// setsRate reports whether an override gives the learning rate in any spelling, as "optimizer={sgd: 0.1}" does.
func setsRate(e entry) bool {
	hasRate := func(fields *node) bool { return fields.value != nil || fields.field("lr") != nil }

	switch path := overridePath(e.key); {
	case path[0].key != "optimizer":
		return false
	case len(path) == 1:
		return len(e.value.entries) == 1 && hasRate(e.value.entries[0].value)
	case len(path) == 2:
		return e.key == shortname.RatePath || hasRate(e.value)
	default:
		return path[2].key == "lr"
	}
}

// optimizer decodes the job's optimizer. If the job leaves it open, the result has no kind. It still has the learning
// rate if the user gave one, because other defaults depend on that rate.
func (d *decoder) optimizer() nn.Node {
	i := slices.IndexFunc(d.root.entries, func(e entry) bool { return e.key == shortname.RatePath })
	if i < 0 {
		return d.Node("optimizer")
	}

	rate := d.root.entries[i].value
	number, isNumber := rate.value.(float64)
	if whole, ok := rate.value.(int64); ok {
		number, isNumber = float64(whole), true
	}
	if !isNumber || !(number >= 0) {
		d.problems.add(rate.at, "lr: expected a number of at least 0, got %s", rate.describe())
	}
	return nn.Node{Fields: map[string]any{"lr": number}}
}
