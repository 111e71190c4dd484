package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

//go:generate go run ../../internal/gen/aliasgen internal/record:Batch,Column,Feature,Input,Padding,Target,TargetKind,Value internal/schema:Args,Entry,Error,Errors,Field,Group,Node,Output internal/exec:Choice,Targets internal/graph:ClassRates,Confusion,NetworkSpec,Stream,Tensor internal/training:Bucket,Verdict internal/layer:Buffer,CommitPass,Committer,Fitted,Init,Layer,LayerKind,Param,Pass,SequenceMode,Site internal/objective:Loss,LossPass,LossSite

// InputName is the default name of a record's input. If the input has no other name, a layer reads it by listing
// InputName in its "from" field.
const InputName = record.InputName

// The kinds of targets.
const (
	TargetNone  = record.TargetNone  // no target
	TargetClass = record.TargetClass // integers below Classes
	TargetValue = record.TargetValue // float32 numbers
)

// PaddedTokens returns the Padding that describes a network input whose texts are padded to the given number of tokens.
func PaddedTokens(steps int) *Padding { return record.PaddedTokens(steps) }

// The types of fields.
const (
	TypeInteger  = schema.TypeInteger
	TypeNumber   = schema.TypeNumber
	TypeBoolean  = schema.TypeBoolean
	TypeText     = schema.TypeText
	TypeIntegers = schema.TypeIntegers // one integer or a list
	TypeNumbers  = schema.TypeNumbers  // one number or a list
	TypeTexts    = schema.TypeTexts    // one string or a list
	TypeWeights  = schema.TypeWeights  // a list of numbers, or a number for each name
	TypeMap      = schema.TypeMap      // a mapping from arbitrary keys to strings
	TypeTextsMap = schema.TypeTextsMap // a mapping from arbitrary keys to one string or a list
	TypeMapping  = schema.TypeMapping  // a mapping with the keys of Field.Fields
	TypeMappings = schema.TypeMappings // a list of mappings, each with the keys of Field.Fields
	// TypeFormat is a mapping that describes a data format. Its key "format" selects the format from the catalogue, and
	// the other keys are that format's settings.
	TypeFormat        = schema.TypeFormat
	TypeLoss          = schema.TypeLoss
	TypeOptimizer     = schema.TypeOptimizer
	TypeSchedule      = schema.TypeSchedule
	TypeRecipe        = schema.TypeRecipe
	TypeLayers        = schema.TypeLayers // a list of layers, activations and Blocks; Check expands the blocks
	TypeMetrics       = schema.TypeMetrics
	TypeAugmentations = schema.TypeAugmentations
)

// Check validates a mapping of a job file against its fields, and fills in defaults. It reports all unknown keys,
// missing or empty fields, wrong types and values out of bounds at once. A key that looks like a misspelling of a field
// is also checked as if it were that field.
//
// Values must have the types that YAML and JSON decode to: int, int64, uint64, float64, bool, string, []any and
// map[string]any. path is the location of the mapping in the job, for error messages. catalogue lists the entries, such
// as layers, that the fields may refer to.
func Check(path string, given map[string]any, fields []Field, catalogue []Entry) (Args, Errors) {
	return schema.Check(path, given, fields, catalogue)
}

// Blocks lists the kinds of blocks, such as residual. A block is an entry of a model that stands for several layers.
// Blocks are not part of the Catalogue, because they are expanded before the layers are fitted to the data.
func Blocks() []Entry { return schema.Blocks() }

// Expand replaces the blocks of a model by plain layers, as NewPlan does. A model without blocks is returned unchanged.
// Mistakes are returned as Errors.
//
// Every layer of an expanded model has a name. A layer without a name of its own is named after its kind, with a
// counter if needed, as in dense and dense_1. Each repetition and each named residual block forms a scope, whose name
// is the prefix of the names inside it. The fields from and tie look up names from the innermost scope outwards. The
// name of a block refers to the block's output.
func Expand(model []Node) ([]Node, error) {
	layers, errs := schema.Expand(model)
	if len(errs) > 0 {
		return nil, errs
	}
	return layers, nil
}

// Repeat returns a block that repeats layers. The names in repetition i begin with "name.i.".
func Repeat(name string, times int, layers ...Node) Node {
	return schema.Repeat(name, times, layers...)
}

// Residual returns a block that adds its input to the output of layers. The shortcut, if
// any, is applied to the input first.
func Residual(layers []Node, shortcut ...Node) Node { return schema.Residual(layers, shortcut...) }

// LayerFields returns the fields that all layers have.
func LayerFields() []Field { return schema.LayerFields() }

// FormatNumber formats a bound or a value of a field for messages and documentation.
func FormatNumber(v float64) string { return schema.FormatNumber(v) }

// EarlyStopFields returns the fields of Spec.EarlyStop.
func EarlyStopFields() []Field { return graph.EarlyStopFields() }

// GroupFields returns the fields of a Group in a job file.
func GroupFields() []Field { return graph.GroupFields() }

// LocalStepsFields returns the fields of Spec.LocalSteps.
func LocalStepsFields() []Field { return graph.LocalStepsFields() }

// BaseLoss returns the name of the built-in loss that takes outputs and targets of the same form as the given loss. A
// built-in loss is its own base loss. A custom loss, which is composed of primitive operations, names its base loss in
// its field "like".
func BaseLoss(loss Node) string { return objective.BaseLoss(loss) }

// HigherIsBetter reports whether a higher value of the metric with this name is better.
func HigherIsBetter(name string) bool { return objective.HigherIsBetter(name) }

// ErrNotFinite means that the loss or a gradient is NaN or infinite. Training is deterministic, so a retry on any
// worker would fail in the same way, and the job must end.
var ErrNotFinite = training.ErrNotFinite

// The ways in which a layer treats inputs of variable length.
const (
	FixedLength = layer.FixedLength
	PerPosition = layer.PerPosition
	KeepsLength = layer.KeepsLength
	PoolsLength = layer.PoolsLength
)

// Positionwise returns a variant of the layer kind k that also accepts sequences of variable length. It applies the
// layer to each position as if that position were a record, so it suits layers that never mix positions.
func Positionwise(k LayerKind) LayerKind { return layer.Positionwise(k) }

// FitLayer builds a single layer of the Catalogue for the given input shapes. The argument in describes the layer's own
// inputs, of which there must be at least one. The argument input describes the input of the whole network. Only the
// Kind, Fields and Path of the node are read.
//
// FitLayer returns the layer's fields with defaults filled in, and the built layer. Mistakes are returned as Errors.
func FitLayer(n Node, input Value, in ...Value) (Args, Fitted, error) {
	args, f, errs := layer.Fit(n, input, in)
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	return args, f, nil
}

// MergeLoRA returns the weight w of a dense layer with its LoRA adapter, the matrices a and b, merged into it. fields
// holds the layer's fields.
func MergeLoRA(fields Args, w, a, b []float32) []float32 { return layer.MergeLoRA(fields, w, a, b) }

// RoPEFrequencies returns the frequencies of the rotary position embeddings of an attention layer with the given fields
// and head width. It returns nil if the layer has no rotary embeddings.
func RoPEFrequencies(fields Args, width int) []float32 { return layer.RoPEFrequencies(fields, width) }

// Sinusoids returns the table of sinusoidal position encodings, with the shape (steps, dim).
func Sinusoids(steps, dim int) []float32 { return layer.Sinusoids(steps, dim) }
