package nn

import "slices"

// Entry describes one thing that a job file can name, such as a layer.
type Entry struct {
	Name string `json:"name"`
	// Class is layer, activation, loss, optimizer, schedule, recipe, metric, or a class
	// that another package adds.
	Class   string  `json:"kind"`
	Fields  []Field `json:"fields"`
	Summary string  `json:"summary"`
	// Shapes shows how a layer changes the shape of a record: "(a, b) -> (b, a)".
	Shapes string `json:"shapes,omitempty"`
}

// sameShape is the value of Entry.Shapes for layers that work element by element.
const sameShape = "(…) -> (…)"

// These are the classes of entries.
const (
	classLayer      = "layer"
	classActivation = "activation"
	classBlock      = "block"
	classLoss       = "loss"
	classOptimizer  = "optimizer"
	classSchedule   = "schedule"
	classMetric     = "metric"
	classRecipe     = "recipe"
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

// trained adds the fields that all layers with parameters have.
func trained(kinds ...LayerKind) []LayerKind {
	for i := range kinds {
		kinds[i].Fields = append(kinds[i].Fields, number(lrFactor, 1,
			"factor of the learning rate; 0 freezes the layer, which then works as in inference").min(0),
			Field{Name: tieField, Type: TypeText, Summary: "weight tying: the name of an earlier layer whose parameters this layer uses"})
	}
	return kinds
}

// lossKinds lists the losses.
func lossKinds() []lossKind {
	return []lossKind{crossEntropyKind(), binaryKind(), hingeKind(), divergenceKind(), mseKind(), maeLossKind(), huberKind(), quantileKind(), ctcKind(), contrastiveKind(),
		customLossKind()}
}

// optimizerKinds lists the optimizers.
func optimizerKinds() []optimizerKind {
	return []optimizerKind{sgdKind(), adamKind(), adamWKind(), lambKind(), lionKind(), rmspropKind(), adagradKind()}
}

// scheduleKinds lists the learning rate schedules.
func scheduleKinds() []scheduleKind {
	return []scheduleKind{constantKind(), stepKind(), exponentialKind(), cosineKind(), oneCycleKind(), plateauKind()}
}

// metricKinds lists the metrics.
func metricKinds() []metricKind {
	return []metricKind{accuracyKind(), topKKind(), precisionKind(), recallKind(), f1Kind(), microF1Kind(), rocAUCKind(), perplexityKind(),
		maeKind(), rmseKind(), r2Kind(), coverageKind(), retrievalKind()}
}

// Catalogue lists everything that a job file can name, in the order of the
// documentation, with defaults and bounds.
func Catalogue() []Entry {
	var all []Entry
	for _, k := range layerKinds() {
		all = append(all, k.Entry)
	}
	for _, k := range lossKinds() {
		all = append(all, k.Entry)
	}
	for _, k := range optimizerKinds() {
		all = append(all, k.Entry)
	}
	for _, k := range scheduleKinds() {
		all = append(all, k.Entry)
	}
	for _, k := range metricKinds() {
		all = append(all, k.Entry)
	}
	for _, k := range recipeKinds() {
		all = append(all, k.Entry)
	}
	return all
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

// lookup finds the kind that n names. If there is none, it suggests the nearest name.
func lookup[K interface{ entry() Entry }](kinds []K, n Node, noun string, errs *Errors) (K, bool) {
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = k.entry().Name
		if names[i] == n.Kind {
			return k, true
		}
	}
	var none K
	if n.Kind == "" {
		errs.addf(n.Path, "%s is missing", withArticle(noun))
	} else {
		errs.addf(n.Path, "unknown %s %q%s", noun, n.Kind, hint(n.Kind, names))
	}
	return none, false
}

func (e Entry) entry() Entry { return e }
