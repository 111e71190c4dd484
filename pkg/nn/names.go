package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/exec"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/training"
	"github.com/lockstep-ml/lockstep/pkg/nn/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/schema"
)

// Package record documents these types.
type (
	Batch      = record.Batch
	Column     = record.Column
	Feature    = record.Feature
	Input      = record.Input
	Padding    = record.Padding
	Target     = record.Target
	TargetKind = record.TargetKind
	Value      = record.Value
)

// The kinds of targets.
const (
	TargetNone  = record.TargetNone
	TargetClass = record.TargetClass
	TargetValue = record.TargetValue
)

// PaddedTokens calls record.PaddedTokens.
func PaddedTokens(steps int) *Padding { return record.PaddedTokens(steps) }

// Package schema documents these types.
type (
	Args   = schema.Args
	Entry  = schema.Entry
	Error  = schema.Error
	Errors = schema.Errors
	Field  = schema.Field
	Group  = schema.Group
	Node   = schema.Node
	Output = schema.Output
)

// The types of fields.
const (
	TypeInteger       = schema.TypeInteger
	TypeNumber        = schema.TypeNumber
	TypeBoolean       = schema.TypeBoolean
	TypeText          = schema.TypeText
	TypeIntegers      = schema.TypeIntegers
	TypeNumbers       = schema.TypeNumbers
	TypeTexts         = schema.TypeTexts
	TypeWeights       = schema.TypeWeights
	TypeMap           = schema.TypeMap
	TypeTextsMap      = schema.TypeTextsMap
	TypeMapping       = schema.TypeMapping
	TypeMappings      = schema.TypeMappings
	TypeFormat        = schema.TypeFormat
	TypeLoss          = schema.TypeLoss
	TypeOptimizer     = schema.TypeOptimizer
	TypeSchedule      = schema.TypeSchedule
	TypeRecipe        = schema.TypeRecipe
	TypeLayers        = schema.TypeLayers
	TypeMetrics       = schema.TypeMetrics
	TypeAugmentations = schema.TypeAugmentations
)

// Check calls schema.Check.
func Check(path string, given map[string]any, fields []Field, catalogue []Entry) (Args, Errors) {
	return schema.Check(path, given, fields, catalogue)
}

// Blocks calls schema.Blocks.
func Blocks() []Entry { return schema.Blocks() }

// Expand calls schema.Expand. Mistakes are returned as Errors.
func Expand(model []Node) ([]Node, error) {
	layers, errs := schema.Expand(model)
	if len(errs) > 0 {
		return nil, errs
	}
	return layers, nil
}

// Repeat calls schema.Repeat.
func Repeat(name string, times int, layers ...Node) Node {
	return schema.Repeat(name, times, layers...)
}

// Residual calls schema.Residual.
func Residual(layers []Node, shortcut ...Node) Node { return schema.Residual(layers, shortcut...) }

// LayerFields calls schema.LayerFields.
func LayerFields() []Field { return schema.LayerFields() }

// FormatNumber calls schema.FormatNumber.
func FormatNumber(v float64) string { return schema.FormatNumber(v) }

// EarlyStopFields returns the fields of Spec.EarlyStop.
func EarlyStopFields() []Field { return graph.EarlyStopFields() }

// GroupFields returns the fields of a Group in a job file.
func GroupFields() []Field { return graph.GroupFields() }

// LocalStepsFields returns the fields of Spec.LocalSteps.
func LocalStepsFields() []Field { return graph.LocalStepsFields() }

// BaseLoss returns the built-in loss that decides the form of a loss's outputs and targets: its own
// kind, or the field like of a composed loss.
func BaseLoss(loss Node) string { return objective.BaseLoss(loss) }

// HigherIsBetter reports whether a higher value of the metric with this name is better.
func HigherIsBetter(name string) bool { return objective.HigherIsBetter(name) }

// ErrNotFinite means that the loss or a gradient is NaN or infinite. Every worker would get the same
// result, so the job must end.
var ErrNotFinite = training.ErrNotFinite

type (
	// Tensor has a Name, a Shape, and its elements in one of F32, BF16 and I32. Widen turns BF16 into F32.
	Tensor = graph.Tensor
	// Bucket is a part of the gradient that is handed to the ring at once: Int in exact arithmetic, else
	// Float. The length of a Sparse one changes from step to step.
	Bucket = training.Bucket
	// Verdict is what Trainer.Evaluated concludes from an evaluation.
	Verdict = training.Verdict
	// Confusion counts how often each class is predicted as each other.
	Confusion = graph.Confusion
	// ClassRates are the precision, recall and F1 of one class of a Confusion.
	ClassRates = graph.ClassRates
	// Choice says how a Decoder chooses tokens. Temperature 0 takes the likeliest; otherwise it draws, by
	// Seed, among the TopK likeliest that have the probability TopP together. First is the lowest token allowed.
	Choice = exec.Choice
	// Targets holds the targets of a batch for Network.Loss: Classes or Y.
	Targets = exec.Targets
	// NetworkSpec describes a network that a recipe trains besides the model.
	NetworkSpec = graph.NetworkSpec
)

// These types are for layers that bring a kernel of their own: see Kinds, and `go doc` of internal/layer.
// Package op composes all other layers, without a backward pass.
type (
	Layer        = layer.Layer
	LayerKind    = layer.LayerKind
	Site         = layer.Site
	Fitted       = layer.Fitted
	Param        = layer.Param
	Init         = layer.Init
	Buffer       = layer.Buffer
	SequenceMode = layer.SequenceMode
	Pass         = layer.Pass
	Committer    = layer.Committer
	CommitPass   = layer.CommitPass
	Loss         = objective.Loss
	LossPass     = objective.LossPass
	LossSite     = objective.LossSite
)

// The ways in which a layer treats inputs of variable length.
const (
	FixedLength = layer.FixedLength
	PerPosition = layer.PerPosition
	KeepsLength = layer.KeepsLength
	PoolsLength = layer.PoolsLength
)

// Positionwise returns a kind that also accepts inputs of variable length, by applying the layer
// to every position as if that were a record. It suits layers that never mix positions.
func Positionwise(k LayerKind) LayerKind { return layer.Positionwise(k) }

// FitLayer fits one layer of the Catalogue to its inputs, at least one, in a network with the given
// input. It also returns the layer's fields with defaults filled in. Of n it reads only Kind, Fields
// and Path. Mistakes are returned as Errors.
func FitLayer(n Node, input Value, in ...Value) (Args, Fitted, error) {
	args, f, errs := layer.Fit(n, input, in)
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	return args, f, nil
}

// MergeLoRA returns the weight w of a dense layer with these fields, plus its adapter a and b.
func MergeLoRA(fields Args, w, a, b []float32) []float32 { return layer.MergeLoRA(fields, w, a, b) }

// RoPEFrequencies returns the frequencies of the rotary embeddings of an attention with these fields,
// for heads of a width, or nil if it has none.
func RoPEFrequencies(fields Args, width int) []float32 { return layer.RoPEFrequencies(fields, width) }

// Sinusoids returns the table (steps, dim) of sinusoidal positions.
func Sinusoids(steps, dim int) []float32 { return layer.Sinusoids(steps, dim) }
