package prepare

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// withDefaults returns a pinned job with the settings of training that it leaves open. trainedHead
// says that its last layers come from its start model.
func withDefaults(spec *job.Spec, data dataset.Manifests, trainedHead bool) (*job.Spec, error) {
	records := drawRecords(spec, data.Train.Records)
	if len(spec.Pretrained) == 0 {
		return withLayerDefaults(spec, records)
	}
	d, first, resolved := &draft.Draft{Spec: spec}, spec.Pretrained[0], isResolved(spec)
	if i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode != pretrained.Frozen }); i >= 0 {
		first = spec.Pretrained[i]
	}
	rules := tasks.Of(spec).Finetune(first.Network.Kind)
	o := rules.Objective(spec, data.Train)
	t := rules.Training(first, data.Train, o)
	if !d.Has("outputs") {
		if d.Set("loss", o.Loss); !d.Has("loss") || nn.BaseLoss(d.Net.Loss) == o.Loss {
			d.Set("metrics", o.Metrics)
		}
	}
	d.Set("optimizer", object{}) // for its place in the job
	size := d.SetSize(t.Sizing, records, t.DefaultEpochs(records))
	t.LR, t.HeadLR = draft.ScaleRate(t.LR, size.RateFactor), draft.ScaleRate(t.HeadLR, size.RateFactor)
	headFactor := setOptimizer(d, t)
	if trainedHead { // a lower rate is meant to preserve the head too
		headFactor = min(headFactor, max(math.Round(t.HeadLR/t.LR), 1))
	}
	d.SetLength(t, size, records)
	spec, err := d.Apply()
	if err != nil {
		return nil, err
	}
	j, err := fit(spec, "", data)
	if err != nil {
		return nil, err
	}
	if finetune.PredictsTokens(spec) && j.Plan.Trained() == 0 {
		return nil, spec.Explain(nn.Error{Path: first.Path + ".mode", Msg: "is frozen, so nothing would be trained; use lora or full"})
	}
	d.Set("groups", groups(spec, j.Plan, headFactor))
	if setFeatureCache(d, j); !resolved {
		setCalibration(d, j)
	}
	return d.Apply()
}

// withLayerDefaults is withDefaults for the user's own layers. Only a job with the field scale may leave
// their training open.
func withLayerDefaults(spec *job.Spec, records int) (*job.Spec, error) {
	if spec.Scale == nil {
		return spec, nil
	}
	d := &draft.Draft{Spec: spec}
	t := draft.Training{LR: 1e-3, Epochs: 5, MaxEpochs: 60, MinSteps: 3000, Sizing: draft.Sizing{Batch: 32, MaxBatch: 512, EnoughSteps: 3000, Lane: 8}}
	size := draft.Size{Batch: spec.GlobalBatch, Usual: spec.GlobalBatch, RateFactor: 1}
	if d.Has("global_batch") {
		d.Set("lanes", min(max(8, spec.Workers.Min), spec.GlobalBatch)) // workers.max changes no result
	} else {
		size = d.SetSize(t.Sizing, records, float64(t.Epochs))
	}
	if !d.Has("optimizer") {
		t.LR = draft.ScaleRate(t.LR, size.RateFactor)
		setOptimizer(d, t)
	}
	if !d.Has("epochs") && !d.Has("steps") {
		d.SetLength(t, size, records)
	}
	return d.Apply()
}

// setOptimizer completes the optimizer, and returns the factor of the learning rate of new layers.
// Only Adam's rates are known, to which Muon scales its updates. Another optimizer stays as it is.
func setOptimizer(d *draft.Draft, t draft.Training) (headFactor float64) {
	kind := cmp.Or(d.Net.Optimizer.Kind, "adamw")
	if kind != "adam" && kind != "adamw" && kind != "muon" {
		return 1
	}
	fields := map[string]any{"lr": t.LR, "clip_norm": 1.0}
	maps.Copy(fields, d.Net.Optimizer.Fields)
	d.Replace("optimizer", map[string]any{kind: fields})
	lr, _ := fields["lr"].(float64)
	if lr == 0 || t.HeadLR == t.LR {
		return 1
	}
	return max(math.Round(t.HeadLR/lr), 1)
}

// groups returns the parameter groups: new layers learn faster by a factor, and vectors (biases
// and the scales of norms) have no weight decay. Small batches freeze pretrained batch normalization.
func groups(spec *job.Spec, plan *nn.Plan, headFactor float64) []any {
	var newVectors, newMatrices, vectors, frozen []string
	numbers, norms := regexp.MustCompile(`\b\d+\b`), frozenNorms(spec, plan)
	var buffers []string
	_, layers := plan.Graph()
	for _, l := range layers {
		buffers = append(buffers, l.BufferNames...)
	}
	for _, t := range plan.Tensors() {
		pattern, vector := regexp.QuoteMeta(t.Name), len(t.Shape) == 1
		switch mode, isNew := origin(spec, t.Name); {
		case slices.Contains(buffers, t.Name): // statistics, not parameters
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

// minNormRecords is the smallest number of records whose statistics can replace the pretrained ones.
const minNormRecords = 16

// frozenNorms returns the parameters of batch normalization if its statistics would cover too few
// records, and else none.
func frozenNorms(spec *job.Spec, plan *nn.Plan) (names []string) {
	records := spec.GlobalBatch
	if spec.Net.InTurns || spec.Net.LocalSteps != nil { // every lane has statistics of its own
		records /= spec.Lanes
	}
	for _, t := range plan.Tensors() {
		if layer, ok := strings.CutSuffix(t.Name, ".running_mean"); ok && records < minNormRecords {
			names = append(names, layer+".weight", layer+".bias")
		}
	}
	return names
}
