package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// window is a view of some lanes (slices) of a Batch. Its row numbers and offsets are rebased to begin at 0.
type window struct {
	record.Batch
	offsets [][]int // offsets holds the backing array of Column.Offsets for each input.
	// bounds holds, for each input, the sequence positions at which the lanes begin and end. Batch.Rows holds the same
	// boundaries, counted in records.
	bounds [][]int
	lane   [1]int // lane is the backing array of Batch.Lanes during predictions, which treat the whole batch as lane 0.
}

func (w *window) allocate(p *graph.Plan, rows, lanes int) {
	w.Inputs, w.Targets, w.Rows = make([]record.Column, len(p.Features)), make([]record.Column, len(p.Targets)), make([]int, 0, lanes+1)
	w.offsets, w.bounds = make([][]int, len(p.Features)), make([][]int, len(p.Features))
	for i, f := range p.Features {
		if f.Variable {
			w.offsets[i], w.bounds[i] = make([]int, rows+1), make([]int, lanes+1)
		}
	}
}

// whole makes the window treat a batch with the given number of records as a single lane, without record weights or
// ids.
func (w *window) whole(rows int) {
	w.Batch = record.Batch{Lanes: w.lane[:], Rows: append(w.Rows[:0], 0, rows), Inputs: w.Inputs, Targets: w.Targets}
}

// cut makes the window a view of one part of batch b, the lanes (slices) in [from, to).
func (w *window) cut(p *graph.Plan, b *record.Batch, from, to int) {
	first, end := b.Rows[from], b.Rows[to]
	rows := append(w.Rows[:0], b.Rows[from:to+1]...)
	for i := range rows {
		rows[i] -= first
	}
	w.Batch = record.Batch{Epoch: b.Epoch, Step: b.Step, Lanes: b.Lanes[from:to], Rows: rows, Inputs: w.Inputs, Targets: w.Targets,
		Weights: after(b.Weights, first), Records: after(b.Records, first), Shares: after(b.Shares, first), Others: after(b.Others, first*p.Targets[0].Size())}
	w.EpochOffset, w.StepOffset = b.EpochOffset, b.StepOffset
	w.Scaling = after(b.Scaling, 2*first*p.Targets[0].Scaled)
	w.cutInputs(p, b, first, end)
	for i := range p.Targets {
		c, row, width := b.Target(i), first, p.Targets[i].Size()
		if f := p.LengthsOf(i); f >= 0 {
			row, width = b.Input(f).Offsets[first], shapes.Size(p.Targets[i].Shape[1:])
		}
		w.Targets[i] = record.Column{F32: after(c.F32, row*width), I32: after(c.I32, row*width), Mask: after(c.Mask, row*maskWidth(p.Targets[i], width))}
	}
}

// maskWidth returns the number of entries that the loss mask (Column.Mask) has for each record or position. That is 1,
// unless class labels can be masked individually. In that case it is width, the number of labels for each record or
// position.
func maskWidth(t record.Target, width int) int {
	if record.MasksClasses(t) {
		return width
	}
	return 1
}

// Head returns a batch with only the first few records of lane i of b, for a trial run that estimates the scale of the
// gradients. If empty is set, the batch has no records at all. It is valid until the next call.
func (e *Executor) Head(b *record.Batch, i int, empty bool) *record.Batch {
	if len(b.Lanes) == 0 {
		return b
	}
	w := &e.Back.head
	if w.Rows == nil {
		w.allocate(e.Plan, e.Mem.maxRows, 1)
	}
	w.cut(e.Plan, b, i, i+1)
	w.Rows[1] = training.ProbeRecords(e.Plan, w.Rows[1])
	if empty {
		w.Rows[1] = 0
	}
	return &w.Batch
}

// cutInputs makes the window's input columns views of the inputs of batch b, limited to the records in [first, end).
func (w *window) cutInputs(p *graph.Plan, b *record.Batch, first, end int) {
	for i, f := range p.Features {
		c, at := b.Input(i), first*shapes.Size(f.Shape)
		var offsets []int
		if f.Variable {
			at, offsets = c.Offsets[first]*shapes.Size(f.Shape[1:]), w.offsets[i][:end-first+1]
			for r := range offsets {
				offsets[r] = c.Offsets[first+r] - c.Offsets[first]
			}
		}
		w.Inputs[i] = record.Column{F32: after(c.F32, at), I32: after(c.I32, at), Offsets: offsets}
	}
}

// after returns x from element n on, or nil if x is shorter.
func after[T any](x []T, n int) []T {
	if n > len(x) {
		return nil
	}
	return x[n:]
}

// checkLanes checks that the lanes and the inputs of a batch are valid and fit this executor. It does not check the
// targets.
func (e *Executor) checkLanes(b *record.Batch) error {
	if len(b.Rows) != len(b.Lanes)+1 || len(b.Lanes) > e.Mem.maxLanes {
		if len(b.Lanes) > e.Mem.maxLanes {
			return fmt.Errorf("nn: the batch has %d lanes, but the trainer was created for at most %d", len(b.Lanes), e.Mem.maxLanes)
		}
		return fmt.Errorf("nn: the batch has %d row offsets (Rows), but its %d lanes need %d", len(b.Rows), len(b.Lanes), len(b.Lanes)+1)
	}
	for i, lane := range b.Lanes {
		if b.Rows[i+1]-b.Rows[i] > e.Mem.maxRows {
			return fmt.Errorf("nn: the batch has %d rows in lane %d, but the trainer was created for at most %d rows", b.Rows[i+1]-b.Rows[i], lane, e.Mem.maxRows)
		}
		if lane < 0 || lane >= e.Plan.Spec.Lanes || b.Rows[i+1] < b.Rows[i] || b.Rows[0] != 0 {
			if lane < 0 || lane >= e.Plan.Spec.Lanes {
				return fmt.Errorf("nn: the batch names lane %d, but the job has only the lanes 0 to %d", lane, e.Plan.Spec.Lanes-1)
			}
			return fmt.Errorf("nn: the batch's row offsets %v do not ascend from 0", b.Rows)
		}
	}
	return e.Plan.CheckInputs(b, b.Len())
}

// Check returns an error if the lanes, the inputs or the targets of a batch are invalid for this executor.
func (e *Executor) Check(b *record.Batch) error {
	if err := e.checkLanes(b); err != nil {
		return err
	}
	p, rows := e.Plan, b.Len()
	if _, n := b.Columns(); n != len(p.Targets) {
		return fmt.Errorf("nn: a batch has %d targets; the network needs %d", len(b.Targets), len(p.Targets))
	}
	if b.Shares != nil && (len(b.Shares) < rows || p.Targets[0].Kind == record.TargetClass && len(b.Others) < rows*p.Targets[0].Size()) {
		return fmt.Errorf("nn: a batch of %d rows with mixup has too few mixing fractions (Shares) or second targets (Others)", rows)
	}
	for i, t := range p.Targets {
		c, units, width := b.Target(i), rows, t.Size()
		if f := p.LengthsOf(i); f >= 0 {
			units, width = b.Input(f).Offsets[rows], shapes.Size(t.Shape[1:])
		}
		if n := units * width; t.Kind == record.TargetClass && len(c.I32) < n || t.Kind == record.TargetValue && len(c.F32) < n ||
			c.Mask != nil && len(c.Mask) < units*maskWidth(t, width) || b.Weights != nil && len(b.Weights) < rows || len(b.Scaling) < 2*rows*t.Scaled {
			return fmt.Errorf("nn: a batch of %d rows has too few targets or weights", rows)
		}
		if class, ok := graph.Outside(c.I32, t.Classes); ok {
			return fmt.Errorf("nn: the target class %d is out of range for %d classes", class, t.Classes)
		}
	}
	if class, ok := graph.Outside(b.Others, p.Targets[0].Classes); ok {
		return fmt.Errorf("nn: the target class %d is out of range for %d classes", class, p.Targets[0].Classes)
	}
	return nil
}
