package nn

import (
	"slices"
)

// LayerKind describes one layer of the catalogue: what a job can say about it, and how it
// is fitted into a network.
type LayerKind struct {
	Entry
	// Fit checks that the layer fits at s, and returns what it needs there. It reports
	// mistakes to s.Fail; the result is then ignored.
	Fit func(s *Site) Fitted
}

// layerKinds lists the layers and activations.
func layerKinds() []LayerKind {
	return slices.Concat(
		trained(Positionwise(denseKind()), conv2dKind(), conv1dKind(), convTransposeKind()),
		[]LayerKind{maxPoolKind(), avgPoolKind(), globalAvgPoolKind(), globalMaxPoolKind(), sequencePoolKind(), upsampleKind()},
		[]LayerKind{flattenKind(), reshapeKind(), transposeKind(), Positionwise(padKind()), Positionwise(sliceKind()), shuffleKind()},
		[]LayerKind{Positionwise(dropoutKind()), spatialDropoutKind(), Positionwise(noiseKind()), sampleKind()},
		positionwise(addKind(), concatKind()),
		positionwise(operationKinds()...),
		trained(Positionwise(parameterKind())),
		trained(batchNormKind(), Positionwise(layerNormKind()), Positionwise(rmsNormKind()), groupNormKind(), Positionwise(scaleKind())),
		trained(Positionwise(embeddingKind()), Positionwise(tokenTypesKind()), classTokenKind(), positionsKind(), attentionKind()),
		[]LayerKind{sdpaKind(), Positionwise(l2NormKind())},
		trained(recurrentKinds()...),
		trained(piecewiseKind(), ensembleKind(), ensembleHeadKind()),
		positionwise(activationKinds()...),
	)
}

// lrFactor is a field of every layer that has parameters.
const lrFactor = "lr_factor"

// tieField is a field of every layer that has parameters.
const tieField = "tie"

// trained adds the fields that all layers with parameters have.
func trained(kinds ...LayerKind) []LayerKind {
	for i := range kinds {
		kinds[i].Fields = append(kinds[i].Fields, number(lrFactor, 1,
			"factor of the learning rate; 0 freezes the layer, which then works as in inference").min(0),
			Field{Name: tieField, Type: TypeText, Summary: "weight tying: the name of an earlier layer whose parameters this layer uses"})
	}
	return kinds
}

// fitLayer fits one layer of the Catalogue outside of a network.
func fitLayer(n Node, input Value, in []Value) (_ Args, _ Fitted, errs Errors) {
	kind, ok := lookup(layerKinds(), n, "layer", &errs)
	if !ok {
		return nil, Fitted{}, errs
	}
	site := newSite(checkArgs(kind.Entry, n, &errs), in, place{path: n.Path, errs: &errs, input: input, outputSize: func() (int, bool) { return 0, false }})
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	f := fitAt(site, kind)
	return site.Args, f, errs
}

// FitLayer fits one layer of the Catalogue to its inputs, at least one, in a network with
// the given input. It also returns the layer's fields with defaults filled in. Of n it
// reads only Kind, Fields and Path. Mistakes are returned as Errors.
func FitLayer(n Node, input Value, in ...Value) (Args, Fitted, error) {
	args, f, errs := fitLayer(n, input, in)
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	return args, f, nil
}
