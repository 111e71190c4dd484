package graph

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// fitter completes a plan that is being built, and collects the mistakes of its job. Each of the
// three kinds runs once.
type fitter struct {
	*Plan
	errs *schema.Errors
}

type (
	// layerFitter adds the networks, with their nodes, values and parameters.
	layerFitter struct {
		fitter
		valueNames  map[string]int // of the last network
		tensorNames map[string]int // the index in Params, or aBuffer
	}
	// headFitter pairs the outputs with their targets, losses and metrics.
	headFitter fitter
	// trainingFitter resolves how the parameters are updated, and when training ends.
	trainingFitter fitter
)

// compiler decides how a plan that fits is computed: what is fused, in which precision and layout,
// and where its numbers lie. It finds no mistakes.
type compiler struct{ *Plan }

// New fits a network to records. It returns the mistakes of the spec as Errors.
func New(spec Spec, recipe Recipe, in record.Input) (*Plan, error) {
	p, err := build(spec, recipe, in, false)
	if err != nil {
		return nil, err
	}
	var errs schema.Errors
	if (trainingFitter{p, &errs}).checkInt8(); len(errs) > 0 {
		return nil, errs
	}
	return p, nil
}

// build is New with the argument of markInt8. It accepts a precision that has no effect.
func build(spec Spec, recipe Recipe, in record.Input, trainedInInt8 bool) (*Plan, error) {
	p := &Plan{Spec: spec, Recipe: recipe, In: WithTarget(in), Features: in.AllFeatures(), Targets: in.AllTargets()}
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
	return p, nil
}

// compile runs the passes, each of which reads the results of those before it.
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
	p.placeParams()
	p.placeSums()
	p.Layout = p.newLayout()
}

// WithInt8 returns the plan with another precision: see markInt8.
func (p *Plan) WithInt8(frozen, trained bool) (*Plan, error) {
	spec := p.Spec
	spec.Int8, spec.Mixed = frozen, false
	return p.rebuild(spec, trained)
}

// WithMixed is that of nn.Plan.
func (p *Plan) WithMixed() (*Plan, error) {
	spec := p.Spec
	spec.Int8, spec.Mixed = true, true
	return p.rebuild(spec, false)
}

// rebuild returns the plan of a spec that differs in its precision.
func (p *Plan) rebuild(spec Spec, trained bool) (*Plan, error) {
	out, err := build(spec, p.Recipe, p.In, trained) // the layouts of images depend on the precision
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
