package graph

import (
	"maps"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// fitter holds a plan under construction, and collects the mistakes found in its job. It is the basis of layerFitter,
// headFitter and trainingFitter, each of which runs once and builds one part of the plan.
type fitter struct {
	*Plan
	errs *schema.Errors
}

type (
	// layerFitter infers the shapes of all layers, and adds the networks to the plan, with their nodes, values and
	// parameters.
	layerFitter struct {
		fitter
		valueNames map[string]int // the index of each named value of the network being fitted
		// tensorNames maps the name of each parameter to its index in Params. It also holds the names of buffers, such
		// as running statistics, which map to the marker aBuffer.
		tensorNames map[string]int
	}
	// headFitter pairs the outputs with their targets, losses and metrics.
	headFitter fitter
	// trainingFitter resolves how the parameters are updated, and when training ends.
	trainingFitter fitter
)

// compiler decides how a valid plan is computed: which layers are fused, which precision and layout they use, and where
// parameters and statistics lie in memory. It never finds mistakes in the job.
type compiler struct{ *Plan }

// New builds the plan of a network from its spec, its training recipe and a description of the dataset's records. It
// returns any mistakes in the spec as schema.Errors.
func New(spec Spec, recipe Recipe, in record.Input) (*Plan, error) {
	p, err := build(spec, recipe, in, false)
	if err != nil {
		return nil, err
	}
	var errs schema.Errors
	trainingFitter{p, &errs}.checkInt8()
	if len(errs) > 0 {
		return nil, errs
	}
	return p, nil
}

// build implements New. Unlike New, it does not complain if the spec asks for int8 or mixed precision and no layer can
// use it. If trainedInInt8 is set, trained weights are quantized as well as frozen ones.
func build(spec Spec, recipe Recipe, in record.Input, trainedInInt8 bool) (*Plan, error) {
	p := &Plan{Spec: spec, Recipe: recipe, In: in, Features: in.AllFeatures(), Targets: in.AllTargets()}
	var errs schema.Errors
	layers, heads, training := layerFitter{fitter{p, &errs}, map[string]int{}, map[string]int{}}, headFitter{p, &errs}, trainingFitter{p, &errs}
	heads.findTowers()
	heads.findTargets()
	if len(errs) > 0 {
		return nil, errs
	}
	layers.fitNetworks()
	if len(errs) == 0 {
		training.applyGroups()
		heads.fitLosses()
	}
	training.fitTraining()
	heads.fitMetrics()
	training.checkQuantized()
	training.checkStateNames()
	if len(errs) > 0 {
		return nil, errs
	}
	training.markMatrices()
	compiler{p}.compile(trainedInInt8)
	p.trainingMemory = sync.OnceValue(func() *MemoryPlan { return p.PlanMemory(true, 0) })
	return p, nil
}

// compile runs the compiler's passes. Their order matters, because each pass reads the results of the earlier ones.
func (p compiler) compile(trainedInInt8 bool) {
	p.fuse()
	p.markInt8(trainedInInt8)
	p.markFirstOnly()
	p.markMixed()
	p.chooseLayouts()
	p.markGradients()
	p.findFixed()
	p.findMaskedLayer()
	p.Chunked = p.FindChunkedHead(chunkedClasses, chunkRows)
	p.markMixedHead()
	p.findPrefix()
	p.placeParams()
	p.placeSums()
	p.Layout = p.newLayout()
}

// WithInt8 rebuilds the plan with mixed precision turned off. The argument frozen selects whether the frozen weights
// are stored in int8. If both arguments are true, the trained weights are stored in int8 too.
func (p *Plan) WithInt8(frozen, trained bool) (*Plan, error) {
	spec := p.Spec
	spec.Int8, spec.Mixed = frozen, false
	spec.Int8OnlyInTraining = false
	return p.rebuild(spec, trained)
}

// WithMixed implements nn.Plan.WithMixed. It rebuilds the plan for mixed-precision training.
func (p *Plan) WithMixed(taps bool) (*Plan, error) {
	spec := p.Spec
	spec.Int8Taps = spec.Int8Taps || taps
	spec.Int8, spec.Mixed = true, true
	spec.Int8OnlyInTraining = false
	return p.rebuild(spec, false)
}

// rebuild builds the plan for a spec that differs from p.Spec only in its precision. The new plan starts from the same
// tensors as p.
func (p *Plan) rebuild(spec Spec, trained bool) (*Plan, error) {
	// Build from scratch, because the memory layouts of images depend on the precision.
	out, err := build(spec, p.Recipe, p.In, trained)
	if err != nil {
		return nil, err
	}

	out, err = out.startFrom(slices.Collect(maps.Values(p.Start)), !p.IsOutline)
	if err != nil {
		return nil, err
	}
	out.OptimizerStart = slices.Clone(p.OptimizerStart)
	return out, nil
}
