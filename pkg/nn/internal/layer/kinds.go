package layer

import (
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// LayerKind describes one layer of the catalogue: what a job can say about it, and how it
// is fitted into a network.
type LayerKind struct {
	schema.Entry
	// Fit checks that the layer fits at s, and returns what it needs there. It reports
	// mistakes to s.Fail; the result is then ignored.
	Fit func(s *Site) Fitted
}

// Kinds lists the layers and activations.
func Kinds() []LayerKind {
	return slices.Concat(
		trained(Positionwise(denseKind()), conv2dKind(), skipsPadding(1, zeroed, conv1dKind()), convTransposeKind()),
		[]LayerKind{maxPoolKind(), avgPoolKind(), skipsPadding(1, packed, globalAvgPoolKind()), skipsPadding(1, packed, globalMaxPoolKind())},
		[]LayerKind{skipsPadding(0, packed, sequencePoolKind()), packKind(), unpackKind(), upsampleKind()},
		[]LayerKind{flattenKind(), reshapeKind(), transposeKind(), Positionwise(permuteKind()), Positionwise(expandKind())},
		[]LayerKind{Positionwise(padKind()), Positionwise(sliceKind()), shuffleKind()},
		[]LayerKind{Positionwise(dropoutKind()), spatialDropoutKind(), Positionwise(noiseKind()), sampleKind()},
		positionwise(addKind(), concatKind(), toNumbersKind()),
		positionwise(operationKinds()...),
		trained(Positionwise(parameterKind())),
		trained(batchNormKind(), Positionwise(layerNormKind()), Positionwise(rmsNormKind()), groupNormKind(), Positionwise(scaleKind())),
		trained(Positionwise(embeddingKind()), Positionwise(tokenTypesKind()), classTokenKind(), positionsKind(), patchPositionsKind(), relativeBiasKind()),
		trained(skipsPadding(0, hidden, attentionKind())),
		[]LayerKind{sdpaKind(), Positionwise(l2NormKind())},
		trained(deltaRuleKind(), causalConvKind()),
		trained(recurrentKinds()...),
		trained(piecewiseKind(), ensembleKind(), ensembleHeadKind()),
		positionwise(ActivationKinds()...),
	)
}

// SharedKinds is [Kinds] for lookups, because building the list takes longer than fitting a layer. It is read-only.
var SharedKinds = sync.OnceValue(Kinds)

// LRFactor is a field of every layer that has parameters.
const LRFactor = "lr_factor"

// TieField is a field of every layer that has parameters.
const TieField = "tie"

// TensorsField is a field of every layer that has parameters.
const TensorsField = "tensors"

// trained adds the fields that all layers with parameters have.
func trained(kinds ...LayerKind) []LayerKind {
	for i := range kinds {
		kinds[i].Fields = append(kinds[i].Fields, schema.Number(LRFactor, 1,
			"factor of the learning rate; 0 freezes the layer, which then works as in inference").AtLeast(0),
			schema.Field{Name: TieField, Type: schema.TypeText, Summary: "weight tying: the name of an earlier layer whose parameters this layer uses"},
			schema.Field{Name: TensorsField, Type: schema.TypeMap, Summary: "the full names of the layer's tensors, such as {weight: encoder.w}; layers that give the same name share that parameter"})
	}
	return kinds
}

// Fit fits one of Kinds outside of a network.
func Fit(n schema.Node, input record.Value, in []record.Value) (_ schema.Args, _ Fitted, errs schema.Errors) {
	kind, ok := schema.Lookup(SharedKinds(), n, "layer", &errs)
	if !ok {
		return nil, Fitted{}, errs
	}
	site := NewSite(schema.CheckArgs(kind.Entry, n, &errs), in, Place{Path: n.Path, Errs: &errs, Input: input, OutputSize: func() (int, bool) { return 0, false }})
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	f := fitAt(site, kind)
	return site.Args, f, errs
}

// maxOutput bounds the elements per record of every layer. No machine holds that many; the bound keeps
// sizes from overflowing before the memory of the network is checked.
const maxOutput = 1 << 48

// fitAt fits a layer and tracks the padding through it.
func fitAt(s *Site, k LayerKind) Fitted {
	before := len(*s.at.Errs)
	f := k.Fit(s)
	if len(*s.at.Errs) == before && s.fits(k.Name, f.Out, maxOutput) && f.Padding == nil {
		f.Padding = s.paddingAfter(k.Name, f)
	}
	return f
}

// fits checks that a result has at most limit elements.
func (s *Site) fits(kind string, shape []int, limit float64) bool {
	n := 1.0
	for _, d := range shape {
		n *= float64(d)
	}
	if n > limit {
		s.Fail("", "%s would make %s of each record, more than %.0f numbers; check the shapes", kind, shapes.String(shape), limit)
	}
	return n <= limit
}
