package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Saved is the set of activations that the Backward of a layer reads. In Backward, Pass.X and
// Pass.Y return nil for the others, whose memory has been reused.
type Saved uint8

// The activations, and their usual sets.
const (
	SavesX      Saved = 1 << iota // the first input
	SavesOthers                   // the further inputs
	SavesY

	SavesNothing Saved = 0
	savesInputs        = SavesX | SavesOthers
	SavesAll           = savesInputs | SavesY
)

// SavesInput returns the element of the set that stands for input i.
func SavesInput(i int) Saved {
	if i == 0 {
		return SavesX
	}
	return SavesOthers
}

// Saver is a layer that declares which activations it saves for Backward. Other layers, such as custom ones, save all.
type Saver interface {
	Saves(trained bool) Saved
}

// Recomputer is a layer whose output is cheap to compute again, which saves its memory between the
// forward and the backward pass.
type Recomputer interface {
	// Recomputes reports whether Recompute may be called.
	Recomputes(trained bool) bool
	// Recompute sets Y to the bits that Forward gave it. It reads Keep, KeepLane and the inputs,
	// the first only if the layer saves it. It has no Scratch.
	Recompute(p *Pass)
}

// fused returns what a layer saves for the activation that it ends with.
func (a Activation) fused() Saved {
	if a.Act == tensor.ActNone {
		return SavesNothing
	}
	return SavesY
}

// Saves implements Saver.
func (a Activation) Saves(bool) Saved {
	if a.Act.ReadsX() {
		return SavesX
	}
	return SavesY
}

// Saves implements Saver.
func (d Dense) Saves(trained bool) Saved {
	saved := d.act.fused()
	if d.Softcap > 0 {
		saved = SavesY
	}
	if trained {
		return SavesX | saved
	}
	return saved
}

func (l batchNorm) Saves(trained bool) Saved {
	switch {
	case !trained:
		return l.act.fused()
	case l.shape(0).BackwardReadsY(l.act.Act, l.plusInput):
		return SavesX | SavesY
	}
	return SavesX
}

// Saves implements Saver.
func (l Conv) Saves(bool) Saved { return SavesX | l.act.fused() }

// Saves implements Saver.
func (l Conv1d) Saves(bool) Saved { return SavesX | l.act.fused() }

// Saves implements Saver.
func (l Add) Saves(bool) Saved { return l.Act.fused() }

func (convTranspose) Saves(bool) Saved { return SavesX }
func (groupNorm) Saves(bool) Saved     { return SavesX }

// Saves implements Saver.
func (LoRA) Saves(bool) Saved { return SavesX }

// Saves implements Saver.
func (EnsembleHead) Saves(bool) Saved { return SavesX }
func (piecewise) Saves(bool) Saved    { return SavesX }

func (dropout) Saves(bool) Saved { return SavesNothing }

// Saves implements Saver.
func (Embedding) Saves(bool) Saved     { return SavesNothing }
func (gaussianNoise) Saves(bool) Saved { return SavesNothing }
func (layerNorm) Saves(bool) Saved     { return SavesNothing }
func (pool) Saves(bool) Saved          { return SavesNothing }
func (positions) Saves(bool) Saved     { return SavesNothing }
func (rmsNorm) Saves(bool) Saved       { return SavesNothing }
func (sequencePool) Saves(bool) Saved  { return SavesNothing }
