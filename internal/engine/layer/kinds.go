package layer

import (
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// LayerKind describes one type of layer, such as dense or conv2d: the fields that a job file can set, and a function
// that sets the layer up for given inputs.
type LayerKind struct {
	schema.Entry
	// Fit checks the layer's fields and inputs in s, and returns the layer together with its output shape and memory
	// needs. It reports errors with s.Fail, in which case the result is ignored.
	Fit func(s *Site) Fitted
}

// Kinds lists the layers and activations.
func Kinds() []LayerKind {
	return slices.Concat(
		trained(Positionwise(denseKind()), conv2dKind(), skipsPadding(1, zeroPadding, conv1dKind()), convTransposeKind()),
		[]LayerKind{maxPoolKind(), avgPoolKind(), skipsPadding(1, removePadding, globalAvgPoolKind()), skipsPadding(1, removePadding, globalMaxPoolKind())},
		[]LayerKind{skipsPadding(0, removePadding, sequencePoolKind()), packKind(), unpackKind(), upsampleKind()},
		[]LayerKind{flattenKind(), reshapeKind(), transposeKind(), Positionwise(permuteKind()), Positionwise(expandKind())},
		[]LayerKind{Positionwise(padKind()), Positionwise(sliceKind()), shuffleKind()},
		[]LayerKind{Positionwise(dropoutKind()), spatialDropoutKind(), Positionwise(noiseKind()), sampleKind()},
		positionwise(addKind(), concatKind(), toNumbersKind()),
		positionwise(operationKinds()...),
		trained(Positionwise(parameterKind())),
		trained(batchNormKind(), Positionwise(layerNormKind()), Positionwise(rmsNormKind()), groupNormKind(), Positionwise(scaleKind())),
		trained(Positionwise(embeddingKind()), Positionwise(tokenTypesKind()), classTokenKind(), positionsKind(), patchPositionsKind(), relativeBiasKind()),
		trained(skipsPadding(0, maskPadding, attentionKind())),
		[]LayerKind{sdpaKind(), Positionwise(l2NormKind())},
		trained(deltaRuleKind(), causalConvKind()),
		trained(recurrentKinds()...),
		trained(piecewiseKind(), ensembleKind(), ensembleHeadKind()),
		positionwise(ActivationKinds()...),
	)
}

// SharedKinds returns a cached result of [Kinds], which callers must not modify. Use it for lookups, because building
// the list takes longer than setting up a layer.
var SharedKinds = sync.OnceValue(Kinds)

// LRFactor is the name of the job file field that scales a layer's learning rate. Every layer with parameters has this
// field.
const LRFactor = "lr_factor"

// TieField is the name of the job file field that ties a layer's weights to those of an earlier layer. Every layer with
// parameters has this field.
const TieField = "tie"

// TensorsField is the name of the job file field that overrides the names of a layer's tensors. Every layer with
// parameters has this field.
const TensorsField = "tensors"

// trained adds the job file fields that all layers with parameters have, such as lr_factor, to the given kinds of
// layers.
func trained(kinds ...LayerKind) []LayerKind {
	for i := range kinds {
		kinds[i].Fields = append(kinds[i].Fields, schema.Number(LRFactor, 1,
			"multiplies the learning rate of this layer. 0 freezes the layer, which then runs in inference mode").AtLeast(0),
			schema.Field{Name: TieField, Type: schema.TypeText, Summary: "weight tying: the name of an earlier layer whose parameters this layer uses"},
			schema.Field{Name: TensorsField, Type: schema.TypeMap, Summary: "sets the full names of the layer's tensors, as in {weight: encoder.w}. Layers that use " +
				"the same name share that parameter"})
	}
	return kinds
}

// Fit sets up the built-in layer n on its own, outside of a network. The last argument describes the layer's own
// inputs. The second argument describes the input of the whole network, as in Place.Input.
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

// maxOutput is the largest number of elements per record that any layer may output. No machine has that much memory.
// The limit only prevents integer overflow before the network's memory use is checked.
const maxOutput = 1 << 48

// fitAt sets up a layer of kind k for the settings and input shapes in s. It also checks the output size, and works out
// which positions of the output are padding.
func fitAt(s *Site, k LayerKind) Fitted {
	before := len(*s.at.Errs)
	f := k.Fit(s)
	if len(*s.at.Errs) == before && s.fits(k.Name, f.Out, maxOutput) && f.Padding == nil {
		f.Padding = s.paddingAfter(k.Name, f)
	}
	return f
}

// fits reports whether a tensor of the given shape has at most limit elements. If not, it records an error.
func (s *Site) fits(kind string, shape []int, limit float64) bool {
	n := 1.0
	for _, d := range shape {
		n *= float64(d)
	}
	if n > limit {
		s.Fail("", "%s would output the shape %s for each record, which exceeds the limit of %.0f numbers; check the shapes", kind, shapes.String(shape), limit)
	}
	return n <= limit
}
