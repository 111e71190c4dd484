package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Saved is a bit set of the activations that a layer's Backward method reads. The memory of all other activations is
// reused after the forward pass, so Pass.X and Pass.Y return nil for them in Backward.
type Saved uint8

// These constants are the individual bits of a [Saved] set and their common combinations.
const (
	SavesX      Saved = 1 << iota // the first input
	SavesOthers                   // all inputs after the first
	SavesY

	SavesNothing Saved = 0
	savesInputs        = SavesX | SavesOthers
	SavesAll           = savesInputs | SavesY
)

// SavesInput returns the bit of a [Saved] set that covers input i.
func SavesInput(i int) Saved {
	if i == 0 {
		return SavesX
	}
	return SavesOthers
}

// Saver is a layer that declares which activations its Backward method reads. For layers that do not implement Saver,
// such as custom layers, all inputs and the output are saved.
type Saver interface {
	Saves(trained bool) Saved
}

// Recomputer is a layer whose output is cheap to recompute. The executor can then free the output after the forward
// pass, and recompute it when the backward pass needs it.
type Recomputer interface {
	// Recomputes reports whether the executor may drop the layer's output, and restore it with Recompute.
	Recomputes(trained bool) bool
	// Recompute restores the layer's output, bit-identical to the result of Forward. It may read the buffers that
	// Forward saved (Keep and KeepLane) and the inputs, but the first input is available only if the layer saves it.
	// Pass.Scratch is not available.
	Recompute(p *Pass)
}

// fused returns the tensors that a layer must save for its backward pass if this activation function is fused into it.
// That is the layer's output, or nothing if there is no activation function.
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
