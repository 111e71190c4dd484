package resolve

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// groups sets the default parameter groups of a job with pretrained models.
func (r *resolver) groups(context.Context) (_ *job.Spec, err error) {
	if len(r.spec.Pretrained) == 0 {
		return r.spec, nil
	}
	if r.ungrouped, err = r.fitted(); err != nil {
		return nil, err
	}
	if finetune.PredictsTokens(r.spec) && r.ungrouped.Plan.Trained() == 0 {
		return nil, r.spec.Explain(nn.Error{Path: firstTrained(r.spec).Path + ".mode", Msg: "is frozen, so nothing would be trained; set mode to lora or full"})
	}

	d := r.draft()
	d.Set("groups", r.defaultGroups())
	d.Because("groups", "new layers have %g times the learning rate, and vectors no weight decay", r.headFactor())
	if d.Has("groups") && r.headFactor() > 1 && !raisesSomeRate(r.spec) && r.hasNewLayers() {
		d.Note(fmt.Sprintf("the job sets groups, so new layers do not get the default lr_factor of %g; to keep that, "+
			"copy the groups that `lockstep validate --resolved` shows for the job without them", r.headFactor()))
	}
	return d.Apply()
}

// raisesSomeRate reports whether any of the job's parameter groups has a learning rate factor above 1.
func raisesSomeRate(spec *job.Spec) bool {
	return slices.ContainsFunc(spec.Net.Groups, func(g nn.Group) bool { return g.LRFactor > 1 })
}

func (r *resolver) hasNewLayers() bool {
	for _, t := range r.ungrouped.Plan.Tensors() {
		if _, isNew := origin(r.spec, t.Name); isNew {
			return true
		}
	}
	return false
}

// headFactor returns the factor by which the learning rate of new layers exceeds the rate of pretrained layers.
//
// If the job sets the rate of an optimizer like Adam, new layers get the higher of that rate and their default rate.
// With any other optimizer, all layers share one rate.
func (r *resolver) headFactor() float64 {
	usual, head := r.batch.Rate(r.usual.LR), r.batch.Rate(r.usual.HeadLR)
	lr, _ := r.spec.Net.Optimizer.Fields["lr"].(float64)
	if !hasAdamsRates(r.spec.Net.Optimizer.Kind) || lr == 0 || head == usual {
		return 1
	}
	// If the job continues a model on the same task, the head is already trained. A user who then lowers the learning
	// rate means to protect the head too, so the head's factor must not rise to make up for it.
	if (&heir{*r.draft(), r.start}).sameTask() {
		lr = max(lr, usual)
	}
	return max(math.Round(head/lr), 1)
}

// defaultGroups returns the optimizer's default parameter groups for fine-tuning. New layers get a higher learning
// rate. Vectors (biases and the scales of norms) get no weight decay. Pretrained batch normalization is frozen if the
// batch is too small for reliable statistics.
func (r *resolver) defaultGroups() []any {
	spec, plan, headFactor := r.spec, r.ungrouped.Plan, r.headFactor()
	var newVectors, newMatrices, vectors, frozen []string
	norms, inEveryBlock := frozenNorms(spec, plan), r.vectorPatterns()
	var buffers []string
	_, layers := plan.Graph()
	for _, l := range layers {
		buffers = append(buffers, l.BufferNames...)
	}
	for _, t := range plan.Tensors() {
		pattern, vector := regexp.QuoteMeta(t.Name), len(t.Shape) == 1
		switch mode, isNew := origin(spec, t.Name); {
		case slices.Contains(buffers, t.Name): // Buffers hold running statistics, which the optimizer does not update.
		case isNew && vector:
			newVectors = append(newVectors, pattern)
		case isNew:
			newMatrices = append(newMatrices, pattern)
		case mode == pretrained.Full && slices.Contains(norms, t.Name):
			frozen = append(frozen, inEveryBlock(pattern))
		case vector && mode == pretrained.Full && strings.HasSuffix(t.Name, ".bias"):
			vectors = append(vectors, `.*\.bias`)
		case vector && mode == pretrained.Full:
			vectors = append(vectors, inEveryBlock(pattern))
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

// vectorPatterns returns a function that widens the pattern of one vector's name to all numbered blocks of the network,
// which keeps the groups short. It leaves a pattern as it is if the wider one would also match a matrix: in timm's
// ResNets, downsample.0.weight belongs to a convolution, and downsample.1.weight to its norm.
func (r *resolver) vectorPatterns() func(pattern string) string {
	numbers := regexp.MustCompile(`\b\d+\b`)
	widen := func(pattern string) string { return numbers.ReplaceAllLiteralString(pattern, `\d+`) }

	ofMatrices := map[string]bool{}
	for _, t := range r.ungrouped.Plan.Tensors() {
		if len(t.Shape) > 1 {
			ofMatrices[widen(regexp.QuoteMeta(t.Name))] = true
		}
	}
	return func(pattern string) string {
		if wider := widen(pattern); !ofMatrices[wider] {
			return wider
		}
		return pattern
	}
}

// origin returns the fine-tuning mode of the pretrained model that a tensor belongs to. It also reports whether the
// tensor belongs to a new layer, which is a new head or a layer that the job defines itself.
func origin(spec *job.Spec, tensor string) (mode pretrained.Mode, isNew bool) {
	for _, p := range spec.Pretrained {
		if s, ok := p.Network.Source(tensor); ok {
			return p.Mode, (s.New || s.Optional) && !strings.Contains(tensor, ".lora_")
		}
	}
	return "", true
}

// minNormRecords is the smallest batch whose normalization statistics are good enough to replace the pretrained
// statistics.
const minNormRecords = 16

// frozenNorms returns the names of the batch normalization parameters that should be frozen, because their statistics
// would be computed from fewer than minNormRecords records.
func frozenNorms(spec *job.Spec, plan *nn.Plan) (names []string) {
	records := spec.GlobalBatch
	// If a worker may compute its lanes (slices of the batch) one after the other, or takes local steps, each lane has
	// its own statistics.
	if spec.Net.InTurns || spec.Net.LocalSteps != nil {
		records /= spec.Lanes
	}
	for _, t := range plan.Tensors() {
		if layer, ok := strings.CutSuffix(t.Name, ".running_mean"); ok && records < minNormRecords {
			names = append(names, layer+".weight", layer+".bias")
		}
	}
	return names
}
