package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

// The types in this file are defined in the packages of internal/engine, which document their fields and methods. For
// example, "go doc github.com/lockstep-ml/lockstep/internal/engine/record Batch" describes Batch.

// Input describes the features and targets of a dataset's records.
type Input = record.Input

// Feature is a named input of a record.
type Feature = record.Feature

// Target describes what a network predicts for one record.
type Target = record.Target

// Value describes the shape of an input or of a layer's output, for one record.
type Value = record.Value

// Batch holds the records that a worker computes together in one step.
type Batch = record.Batch

// Column holds one input or target for all records of a Batch.
type Column = record.Column

// Node selects a layer, a loss or another entry of the Catalogue, and sets its fields.
type Node = schema.Node

// Group gives a set of parameters its own learning rate and weight decay.
type Group = schema.Group

// Output gives one output of a model its target, loss and metrics.
type Output = schema.Output

// Error is a mistake in a job, together with its location.
type Error = schema.Error

// Errors lists all mistakes that were found in a job.
type Errors = schema.Errors

// Tensor is a named array of a model or of a training state.
type Tensor = graph.Tensor

// Bucket is a part of the gradient that is passed to the all-reduce in one piece.
type Bucket = training.Bucket

// Confusion counts how often each class was predicted for the records of each class.
type Confusion = graph.Confusion

// Choice specifies how a Decoder samples the next token.
type Choice = exec.Choice

// Entry describes a layer, a recipe or another item of the Catalogue: its name and its fields.
type Entry = schema.Entry

// Field describes one setting of an Entry, with its type, default and bounds.
type Field = schema.Field

// Args holds the validated fields of a Node, with defaults filled in.
type Args = schema.Args

// LayerKind describes a custom layer: the fields that a job can set, and how the layer is fitted to its inputs.
type LayerKind = layer.LayerKind

// Site gives a LayerKind the fields and input shapes of one layer, and collects the mistakes that it finds.
type Site = layer.Site

// Fitted is a Layer together with the shape of its output and its parameters.
type Fitted = layer.Fitted

// Layer computes the forward and the backward pass of one node of a network.
type Layer = layer.Layer

// Pass gives a Layer its inputs, outputs, parameters and gradients for one batch.
type Pass = layer.Pass

// Param describes a trainable tensor of a Layer.
type Param = layer.Param

// Init specifies the initial values of a Param.
type Init = layer.Init

// NetworkSpec describes a network that a Recipe trains in addition to the model.
type NetworkSpec = graph.NetworkSpec

// Targets holds the values with which a Recipe's loss compares a network's output.
type Targets = exec.Targets

// The kinds of targets.
const (
	TargetNone  = record.TargetNone  // no target
	TargetClass = record.TargetClass // integers below Classes
	TargetValue = record.TargetValue // float32 numbers
)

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
