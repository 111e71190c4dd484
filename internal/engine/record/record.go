package record

import "github.com/lockstep-ml/lockstep/internal/numerics/shapes"

// Input describes the named features and targets of a dataset's records, as a network sees them.
type Input struct {
	// Features describes the inputs of the network. Their data are in Batch.Inputs.
	Features []Feature
	// Targets describes what the network predicts. Their data are in Batch.Targets. If there is only one target, it
	// needs no name.
	Targets []Target
}

// InputName is the name of the only input of a dataset that does not name its inputs.
const InputName = "input"

// AllFeatures returns Features. If that is empty, it returns one feature, named InputName, that holds a single number.
func (in Input) AllFeatures() []Feature {
	if len(in.Features) > 0 {
		return in.Features
	}
	return []Feature{{Name: InputName}}
}

// AllTargets returns Targets. If that is empty, it returns one target of the kind TargetNone.
func (in Input) AllTargets() []Target {
	if len(in.Targets) > 0 {
		return in.Targets
	}
	return []Target{{}}
}

// Feature is a named input of a record. A layer reads it by listing the name in its "from" field.
type Feature struct {
	Name string
	Value
	// Unpooled is the number of leading positions that sequence_pool skips, such as the tokens of a prompt.
	Unpooled int
	// Unknown lists the tokens that stand for text outside the vocabulary.
	Unknown []int32
}

// Column holds one input or target for all records of a batch. Its shape is (records, shape of a record). If the length
// is variable, the shape is (positions of all records, shape of a position).
type Column struct {
	// F32 holds the data of a numeric column. I32 holds token ids or class indices.
	F32 []float32
	I32 []int32
	// Offsets holds the record boundaries of an input of variable length. Record r has the positions from Offsets[r] up
	// to, but not including, Offsets[r+1]. Offsets[0] is 0.
	Offsets []int
	// Mask holds the weights of a target in the loss and the metrics. There is normally one weight per record. If
	// Target.Along is set, there is one per sequence position. For a class target with Target.Incomplete set, there is
	// one per class label.
	//
	// A weight of 0 excludes the target, but the target must still be a finite number or a valid class. If Mask is nil,
	// all weights are 1.
	Mask []float32
}

// TargetKind specifies whether a target consists of classes or of numbers.
type TargetKind string

// The kinds of targets.
const (
	TargetNone  TargetKind = ""      // no target
	TargetClass TargetKind = "class" // class indices below Target.Classes
	TargetValue TargetKind = "value" // float32 numbers
)

// Target describes the target of one record.
type Target struct {
	Kind TargetKind
	// Classes is the number of classes if Kind is TargetClass.
	Classes int
	// Names are the names of the classes, nil if they have none.
	Names []string
	// Shape is the shape of one record's target: empty for one class or one number, (T)
	// for a class at each position, (F) for F numbers.
	Shape []int
	// Mixed means that each training record is a mixture of two records, as in mixup. See Batch.Shares.
	Mixed bool
	// Scale converts normalized targets back to the units of the data: a difference of 1 corresponds to Scale units. 0
	// is treated as 1. Metrics that measure distances are reported in the units of the data.
	Scale float64
	// Low and High are the smallest and the largest target value after normalization. Both are 0 if the range is
	// unknown.
	Low, High float64
	// Scaled is the number of target columns that are normalized separately for each record, or 0 if there is no such
	// normalization. Element i of a record's target belongs to column i % Scaled. Batch.Scaling holds the scales and
	// shifts.
	Scaled int
	// Incomplete means that parts of the target may be missing. A missing number is NaN. It adds nothing to the loss,
	// and metrics skip it. For a class target, Column.Mask has one weight per label, which is 0 if the label is
	// missing.
	Incomplete bool

	// Name identifies the target among Input.Targets.
	Name string
	// Along is set if the target has one value for each position of a variable-length feature, and holds the name of
	// that feature. The first axis of Shape is then the feature's maximum length.
	Along string
}

// Size returns the number of target elements per record.
func (t Target) Size() int {
	if t.Kind == TargetNone {
		return 0
	}
	return shapes.Size(t.Shape)
}

// MasksClasses reports whether t is a class target with missing labels, in which case Column.Mask has one weight per
// label.
func MasksClasses(t Target) bool { return t.Kind == TargetClass && t.Incomplete }

// Batch holds the records that a worker computes together in one step. It concatenates the micro-batches of one or more
// lanes, which are fixed slices of the global batch.
type Batch struct {
	// Epoch and Step identify the training step that the batch belongs to.
	Epoch, Step int
	// EpochOffset and StepOffset are added to Epoch and Step when random numbers are derived from them. They are set in
	// a job that continues an earlier job.
	EpochOffset, StepOffset int
	// Lanes lists the indices of the lanes (fixed slices of the global batch) that this batch contains, in ascending
	// order.
	Lanes []int
	// Rows holds the boundaries of the lanes (slices) in the batch, and has len(Lanes)+1 entries. The records of
	// Lanes[i] are those in the range [Rows[i], Rows[i+1]). Rows[0] is 0. A lane may have no records.
	Rows []int
	// Shares and Others are set if every record is a mixture of two records, as in mixup. Targets[0] holds the classes
	// of the first record of each pair, and Others, which has the same shape, holds the classes of the second. Shares
	// holds the first record's fraction of the mixture, from 0 to 1.
	Shares []float32
	Others []int32
	// Weights holds one weight per record; nil means 1 for each.
	Weights []float32
	// Scaling holds a scale and a shift for each column of each record's target, with the shape (rows, Target.Scaled,
	// 2). Metrics are computed on y*scale + shift. The loss does not use Scaling.
	Scaling []float32
	// Records holds the id of each record. The network does not read the ids. They are used for audits and by
	// Trainer.KeepFeatures.
	Records []int64

	// Inputs holds one column per feature in Input.AllFeatures. Targets holds one column per target in
	// Input.AllTargets.
	Inputs, Targets []Column
}

// Len returns the number of records in the batch.
func (b *Batch) Len() int {
	if len(b.Rows) == 0 {
		return 0
	}
	return b.Rows[len(b.Rows)-1]
}

// Columns returns the number of inputs and of targets in a batch. Like Input.AllFeatures and Input.AllTargets, it
// counts at least one of each.
func (b *Batch) Columns() (inputs, targets int) { return max(len(b.Inputs), 1), max(len(b.Targets), 1) }

// Input returns the column of feature i, or an empty column if the batch lacks it.
func (b *Batch) Input(i int) Column { return column(b.Inputs, i) }

// Target returns the column of target i, or an empty column if the batch lacks it.
func (b *Batch) Target(i int) Column { return column(b.Targets, i) }

func column(all []Column, i int) Column {
	if i < len(all) {
		return all[i]
	}
	return Column{}
}

// Value describes a tensor that flows through a network: an input feature or the output of a layer.
type Value struct {
	// Shape is the shape of one record.
	Shape []int
	// Tokens is the size of the vocabulary if the value is tokens, else 0.
	Tokens int
	// Variable means that records differ in the length of the first axis; Shape[0] is the maximum.
	Variable bool
	// Padding describes which positions are padding. It is nil unless the value is computed from padded records.
	Padding *Padding
}

// Padding describes which positions of a fixed-size value hold real data when the records are padded. The
// real positions always come before the padding.
type Padding struct {
	// Axis is the axis along which the positions run. It is -1 if a layer has mixed the padding with the real
	// positions.
	Axis int
	// Lengths[n] is the number of real positions for a record that has n tokens without its padding. It differs from n
	// after a convolution that changes the length.
	Lengths []int

	// MixedBy is the kind of the layer that mixed the padding with the real positions. It is empty if a warning about
	// that layer has already been issued.
	MixedBy string
}

// PaddedTokens returns the Padding for a network input whose texts are padded to the given number of tokens.
func PaddedTokens(steps int) *Padding {
	p := &Padding{Lengths: make([]int, steps+1)}
	for n := range p.Lengths {
		p.Lengths[n] = n
	}
	return p
}

// Along returns p.Lengths if the positions run along the given axis, and nil otherwise. p may be nil.
func (p *Padding) Along(axis int) []int {
	if p == nil || p.Axis != axis {
		return nil
	}
	return p.Lengths
}
