package prepare

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// rules choose what a job leaves open, for one kind of pretrained model. docs/pretrained.md states them.
type rules struct {
	// options sets the Output, Mode and Pooling of an entry where they are empty.
	options func(spec *job.Spec, e *entry)
	// data sets the fields of the data section that make the model's input, and the field from of the entry.
	data func(p *pinner, e *entry) error
	// training returns the settings of training for the job's first pretrained model.
	training func(spec *job.Spec, p job.Pretrained, train *shard.Manifest) training
	// published returns the data section and the output of a job that applies a model without training.
	published func(u Use, c pretrained.Config) (data string, output pretrained.Output)
}

// rulesFor returns the rules of a kind of model. Each kind has a file defaults_KIND.go.
func rulesFor(kind pretrained.Kind) rules {
	switch kind {
	case pretrained.ImageModel:
		return imageRules()
	case pretrained.LanguageModel:
		return languageRules()
	}
	return textRules()
}

// training holds the defaults of training.
type training struct {
	// lr is the learning rate of pretrained layers and adapters, headLR that of new layers.
	lr, headLR float64
	sizing
	// The job runs for epochs, or for up to maxEpochs if it would otherwise have fewer than minSteps steps.
	epochs, maxEpochs, minSteps int
	// If budget is not 0, a large job stops after that many records, but not before minEpochs.
	budget, minEpochs int
}

// draft collects the settings that resolve a job.
type draft struct {
	*job.Spec
	settings []job.Setting
}

// set gives a field a value, unless the job or an earlier call has.
func (d *draft) set(path string, value any) {
	if !d.sets(path) {
		d.replace(path, value)
	}
}

// sets reports whether the job or an earlier call gives a field.
func (d *draft) sets(path string) bool {
	return d.Has(path) || slices.ContainsFunc(d.settings, func(s job.Setting) bool { return s.Path == path })
}

// replace gives a field a value, whatever it had.
func (d *draft) replace(path string, value any) {
	d.settings = append(d.settings, job.Setting{Path: path, Value: value})
}

// apply applies the settings to the job, and returns it.
func (d *draft) apply() (*job.Spec, error) {
	spec, err := d.With(d.settings...)
	if err != nil {
		return nil, err
	}
	if spec.Auto != nil && d.Auto != nil { // the options of the one-line command are not fields of the job
		spec.Auto = d.Auto
	}
	d.Spec, d.settings = spec, nil
	return spec, nil
}

// withDefaults returns a pinned job with the settings of training that it leaves open. trainedHead
// says that its last layers come from its start model.
func withDefaults(spec *job.Spec, data dataset.Manifests, trainedHead bool) (*job.Spec, error) {
	if len(spec.Pretrained) == 0 {
		return withLayerDefaults(spec, int(data.Train.Records))
	}
	d, first := &draft{Spec: spec}, spec.Pretrained[0]
	if i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode != pretrained.Frozen }); i >= 0 {
		first = spec.Pretrained[i]
	}
	t := rulesOfJob(spec, first.Network.Kind).training(spec, first, data.Train)
	if !d.Has("outputs") {
		o := taskOf(spec, data.Train).objective()
		if d.set("loss", o.loss); !d.Has("loss") || nn.BaseLoss(d.Net.Loss) == o.loss {
			d.set("metrics", o.metrics)
		}
	}
	records := int(data.Train.Records)
	d.set("optimizer", object{}) // for its place in the job
	size := d.setSize(t.sizing, records, t.defaultEpochs(records))
	t.lr, t.headLR = scaleRate(t.lr, size.rateFactor), scaleRate(t.headLR, size.rateFactor)
	headFactor := d.setOptimizer(t)
	if trainedHead { // a lower rate is meant to preserve the head too
		headFactor = min(headFactor, max(math.Round(t.headLR/t.lr), 1))
	}
	d.setLength(t, size, records)
	spec, err := d.apply()
	if err != nil {
		return nil, err
	}
	j, err := fit(spec, "", data)
	if err != nil {
		return nil, err
	}
	if predictsTokens(spec) && j.Plan.Trained() == 0 {
		return nil, spec.Explain(nn.Error{Path: first.Path + ".mode", Msg: "is frozen, so nothing would be trained; use lora or full"})
	}
	d.set("groups", groups(spec, j.Plan, headFactor))
	d.setFeatureCache(j)
	return d.apply()
}

// withLayerDefaults is withDefaults for the user's own layers. Only a job with the field scale may leave
// their training open.
func withLayerDefaults(spec *job.Spec, records int) (*job.Spec, error) {
	if spec.Scale == nil {
		return spec, nil
	}
	d := &draft{Spec: spec}
	t := training{lr: 1e-3, epochs: 5, maxEpochs: 60, minSteps: 3000, sizing: sizing{batch: 32, maxBatch: 512, enoughSteps: 3000, lane: 8}}
	size := size{spec.GlobalBatch, spec.GlobalBatch, 1}
	if d.Has("global_batch") {
		d.set("lanes", spec.Lanes)
	} else {
		size = d.setSize(t.sizing, records, float64(t.epochs))
	}
	if !d.Has("optimizer") {
		t.lr = scaleRate(t.lr, size.rateFactor)
		d.setOptimizer(t)
	}
	if !d.Has("epochs") && !d.Has("steps") {
		d.setLength(t, size, records)
	}
	return d.apply()
}

// setOptimizer completes the optimizer, and returns the factor of the learning rate of new layers.
// Only Adam's rates are known, so another optimizer stays as it is.
func (d *draft) setOptimizer(t training) (headFactor float64) {
	kind := cmp.Or(d.Net.Optimizer.Kind, "adamw")
	if kind != "adam" && kind != "adamw" {
		return 1
	}
	fields := map[string]any{"lr": t.lr, "clip_norm": 1.0}
	maps.Copy(fields, d.Net.Optimizer.Fields)
	d.replace("optimizer", map[string]any{kind: fields})
	lr, _ := fields["lr"].(float64)
	if lr == 0 || t.headLR == t.lr {
		return 1
	}
	return max(math.Round(t.headLR/lr), 1)
}

// groups returns the parameter groups: new layers learn faster by a factor, and vectors (biases
// and the scales of norms) have no weight decay. Small batches freeze pretrained batch normalization.
func groups(spec *job.Spec, plan *nn.Plan, headFactor float64) []any {
	var newVectors, newMatrices, vectors, frozen []string
	numbers, norms := regexp.MustCompile(`\b\d+\b`), frozenNorms(spec, plan)
	for _, t := range plan.Tensors() {
		pattern, vector := regexp.QuoteMeta(t.Name), len(t.Shape) == 1
		switch mode, isNew := origin(spec, t.Name); {
		case strings.Contains(t.Name, ".running_"): // statistics, not parameters
		case isNew && vector:
			newVectors = append(newVectors, pattern)
		case isNew:
			newMatrices = append(newMatrices, pattern)
		case mode == pretrained.Full && slices.Contains(norms, t.Name):
			frozen = append(frozen, numbers.ReplaceAllLiteralString(pattern, `\d+`))
		case vector && mode == pretrained.Full && strings.HasSuffix(t.Name, ".bias"):
			vectors = append(vectors, `.*\.bias`)
		case vector && mode == pretrained.Full:
			vectors = append(vectors, numbers.ReplaceAllLiteralString(pattern, `\d+`))
		}
	}
	all := []any{}
	add := func(match []string, lr, decay float64) {
		if len(match) > 0 && (lr != 1 || decay != 1) {
			all = append(all, map[string]any{"match": slices.Compact(slices.Sorted(slices.Values(match))), "lr_factor": lr, "decay_factor": decay})
		}
	}
	add(frozen, 0, 0)
	add(newMatrices, headFactor, 1)
	add(newVectors, headFactor, 0)
	add(vectors, 1, 0)
	return all
}

// origin returns the mode of the pretrained model that a tensor belongs to, and whether the
// tensor is of a new layer: a new head, or a layer of the job's own.
func origin(spec *job.Spec, tensor string) (mode pretrained.Mode, isNew bool) {
	for _, p := range spec.Pretrained {
		if s, ok := p.Network.Source(tensor); ok {
			return p.Mode, (s.New || s.Optional) && !strings.Contains(tensor, ".lora_")
		}
	}
	return "", true
}
