package nn

import (
	"fmt"
	"strings"
)

// Input describes the records of a dataset as a network reads them. A record has named Features
// and Targets. If it has a single input or target, Shape and Tokens or Target can describe
// that instead.
type Input struct {
	// Shape is the shape of one record: (F), (C, H, W) or (T, F); for tokens (T).
	Shape []int
	// Tokens is the size of the vocabulary, 0 if the input is float32.
	Tokens int
	// Padded means that records shorter than Shape end in tokens 0. Pooling, attention, recurrent
	// layers and conv1d then leave those positions out.
	Padded bool
	// Target describes what the network predicts.
	Target Target

	// Features replace Shape and Tokens. Their data are in Batch.Inputs.
	Features []Feature
	// Targets replace Target. Their data are in Batch.Targets.
	Targets []Target
}

// Feature is a named input of a record. Layers read it with from.
type Feature struct {
	Name string
	Value
}

// Column holds one input or target for all records of a batch: (rows, shape of a record), or
// (positions of all records, shape of a position) if its length is variable.
type Column struct {
	// F32 holds numbers, I32 tokens or classes.
	F32 []float32
	I32 []int32
	// Offsets separates the records of an input of variable length: record r has positions
	// Offsets[r] to Offsets[r+1], exclusive. Offsets[0] is 0.
	Offsets []int
	// Mask holds the weights of a target in its loss and metrics, one for each record or, with
	// Target.Along, for each position. 0 leaves a target out; it must still be finite and a valid
	// class. nil means 1 for each.
	Mask []float32
}

// TargetKind tells classes from numbers.
type TargetKind string

// The kinds of targets.
const (
	TargetNone  TargetKind = ""      // nothing
	TargetClass TargetKind = "class" // integers below Classes
	TargetValue TargetKind = "value" // float32 numbers
)

// Target describes the target of one record.
type Target struct {
	Kind TargetKind
	// Classes is the number of classes of TargetClass.
	Classes int
	// Names are the names of the classes, nil if they have none.
	Names []string
	// Shape is the shape of one record's target: empty for one class or one number, (T)
	// for a class at each position, (F) for F numbers.
	Shape []int
	// Mixed means that training records are mixtures of two: see Batch.Shares.
	Mixed bool
	// Scale converts numbers back to the units of the data: a difference of 1 is Scale
	// units. 0 counts as 1. Metrics that measure distances use those units.
	Scale float64
	// Low and High are the smallest and the largest number, as the network sees them;
	// both are 0 if they are unknown.
	Low, High float64
	// Scaled, unless it is 0, is the number of columns that each record scales in its own way: see
	// Batch.Scaling. Number i of a record is in column i % Scaled.
	Scaled int
	// Incomplete means that numbers may be NaN, which is missing: they add nothing to the loss, and
	// metrics leave them out.
	Incomplete bool

	// Name identifies one of Input.Targets.
	Name string
	// Along names a feature of variable length if the target has a value for each of its
	// positions. Shape then begins with the maximum length, as that of the feature does.
	Along string
}

// unit returns Scale or its default.
func (t Target) unit() float64 {
	if t.Scale == 0 {
		return 1
	}
	return t.Scale
}

// Size returns the number of target elements per record.
func (t Target) Size() int {
	if t.Kind == TargetNone {
		return 0
	}
	return size(t.Shape)
}

// Batch holds the micro-batches of some lanes for one step, merged.
type Batch struct {
	// Epoch and Step are the cursor of the batch.
	Epoch, Step int
	// Lanes lists the lanes in the batch, in ascending order.
	Lanes []int
	// Rows has len(Lanes)+1 entries: the records of Lanes[i] are rows Rows[i] to
	// Rows[i+1], exclusive. Rows[0] is 0. A lane may have no records.
	Rows []int
	// X is the input (rows, Shape...). Tokens replaces it if the input is tokens.
	X      []float32
	Tokens []int32
	// Classes or Y is the target (rows, Target.Shape...).
	Classes []int32
	Y       []float32
	// Shares is set if every record is a mixture of two: it holds the share, from 0 to 1,
	// of the record whose target is in Classes. Others, shaped like Classes, holds the
	// targets of the other records.
	Shares []float32
	Others []int32
	// Weights holds one weight per record; nil means 1 for each.
	Weights []float32
	// Scaling (rows, Target.Scaled, 2) holds a scale and a shift for each column of a record's target.
	// Metrics compare y*scale + shift; the loss does not read it.
	Scaling []float32
	// Records holds the record ids, for audits and for KeepFeatures. The network does not
	// read them.
	Records []int64

	// Inputs holds the columns of Input.Features, Targets those of Input.Targets.
	Inputs, Targets []Column
}

// Len returns the number of records in the batch.
func (b *Batch) Len() int {
	if len(b.Rows) == 0 {
		return 0
	}
	return b.Rows[len(b.Rows)-1]
}

// size returns the number of elements of a shape; 1 for the empty shape.
func size(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}

// shapeString formats a shape as (3, 28, 28).
func shapeString(shape []int) string {
	s := make([]string, len(shape))
	for i, d := range shape {
		s[i] = fmt.Sprint(d)
	}
	return "(" + strings.Join(s, ", ") + ")"
}
