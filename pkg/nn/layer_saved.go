package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// saved is the set of activations that the Backward of a layer reads. In Backward, Pass.X and
// Pass.Y return nil for the others, whose memory has been reused.
type saved uint8

const (
	savesX      saved = 1 << iota // the first input
	savesOthers                   // the further inputs
	savesY

	savesNothing saved = 0
	savesInputs        = savesX | savesOthers
	savesAll           = savesInputs | savesY
)

// savesInput returns the element of the set that stands for input i.
func savesInput(i int) saved {
	if i == 0 {
		return savesX
	}
	return savesOthers
}

// saver is a layer that declares which activations it saves for Backward. Other layers, such as custom ones, save all.
type saver interface {
	saves(trained bool) saved
}

// recomputer is a layer whose output is cheap to compute again, which saves its memory between the
// forward and the backward pass.
type recomputer interface {
	// recomputes reports whether recompute may be called.
	recomputes(trained bool) bool
	// recompute sets Y to the bits that Forward gave it. It reads Keep, KeepLane and the inputs,
	// the first only if the layer saves it. It has no Scratch.
	recompute(p *Pass)
}

// fused returns what a layer saves for the activation that it ends with.
func (a activation) fused() saved {
	if a.act == tensor.ActNone {
		return savesNothing
	}
	return savesY
}

func (a activation) saves(bool) saved {
	if a.act.ReadsX() {
		return savesX
	}
	return savesY
}

func (d dense) saves(trained bool) saved {
	if trained {
		return savesX | d.act.fused()
	}
	return d.act.fused()
}

func (l batchNorm) saves(trained bool) saved {
	switch {
	case !trained:
		return l.act.fused()
	case l.shape(0).BackwardReadsY(l.act.act, l.plusInput):
		return savesX | savesY
	}
	return savesX
}

func (l conv) saves(bool) saved { return savesX | l.act.fused() }
func (l add) saves(bool) saved  { return l.act.fused() }

func (convTranspose) saves(bool) saved { return savesX }
func (groupNorm) saves(bool) saved     { return savesX }
func (lora) saves(bool) saved          { return savesX }
func (ensembleHead) saves(bool) saved  { return savesX }
func (piecewise) saves(bool) saved     { return savesX }

func (dropout) saves(bool) saved       { return savesNothing }
func (embedding) saves(bool) saved     { return savesNothing }
func (gaussianNoise) saves(bool) saved { return savesNothing }
func (layerNorm) saves(bool) saved     { return savesNothing }
func (packedConv) saves(bool) saved    { return savesNothing }
func (pool) saves(bool) saved          { return savesNothing }
func (positions) saves(bool) saved     { return savesNothing }
func (rmsNorm) saves(bool) saved       { return savesNothing }
func (sequencePool) saves(bool) saved  { return savesNothing }
