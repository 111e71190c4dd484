package layer

// adapter wraps a layer and runs it on a rearranged copy of its input, so that the layer has to support only one memory
// layout:
//
//	X --x.move--> inner X --Forward--> inner Y --y.move--> Y
type adapter struct {
	inner Layer
	// x and y describe the copies of the input and the output. y.move is nil if the inner layer writes directly to Y.
	x, y staging
	// updatePass updates the pass so that its row counts and offsets describe the rearranged copy. It may be nil.
	updatePass func(p *Pass)
}

// staging describes the buffers for an adapter's rearranged copy of an input or output, and for the gradient of that
// copy.
type staging struct {
	size int // in elements per record
	// move converts between inner, the rearranged copy, and outer, the tensor that the rest of the network sees. It
	// moves values in the direction of the forward pass. If back is set, it moves gradients in the opposite direction.
	move func(p *Pass, inner, outer []float32, back bool)

	// keep is the index of the buffer in Fitted.Keep that saves the rearranged tensor for Backward, or -1 if Backward
	// does not read it.
	keep    int
	scratch int // scratch is the offset in Pass.Scratch of the rearranged tensor's gradient, in elements per record.
}

// wrap returns f with its layer wrapped in the adapter. The adapter's buffers are appended to the layer's own buffers.
func (a adapter) wrap(f Fitted) Fitted {
	saved := SavesAll
	if l, ok := f.Layer.(Saver); ok {
		saved = l.Saves(true)
	}
	a.x.reserve(&f, saved&SavesX != 0)
	a.y.reserve(&f, saved&SavesY != 0)
	a.inner = f.Layer
	f.Layer = a
	return f
}

func (s *staging) reserve(f *Fitted, saved bool) {
	s.keep, s.scratch = -1, f.Scratch
	f.Scratch += s.size
	if saved && s.move != nil {
		s.keep, f.Keep = len(f.Keep), append(f.Keep, s.size)
	}
}

// buffers returns the memory for the rearranged copy and for its gradient. If Backward does not read the copy, both
// share the same scratch memory.
func (s staging) buffers(p *Pass) (value, gradient []float32) {
	gradient = p.Scratch()[p.Rows()*s.scratch:][:p.Rows()*s.size]
	if s.keep < 0 {
		return gradient, gradient
	}
	return p.Keep(s.keep), gradient
}

// Forward implements Layer.
func (a adapter) Forward(p *Pass) {
	x, _ := a.x.buffers(p)
	a.x.move(p, x, p.X(0), false)
	if a.y.move == nil {
		a.run(p, Layer.Forward, x, nil, p.Y(), nil)
		return
	}
	y, _ := a.y.buffers(p)
	a.run(p, Layer.Forward, x, nil, y, nil)
	a.y.move(p, y, p.Y(), false)
}

// Backward implements Layer.
func (a adapter) Backward(p *Pass) {
	x, dx := a.x.buffers(p)
	y, dy := p.Y(), p.DY()
	if a.y.move != nil {
		y, dy = a.y.buffers(p)
		a.y.move(p, dy, p.DY(), true)
	}
	a.run(p, Layer.Backward, x, dx, y, dy)
	if p.DX(0) != nil {
		a.x.move(p, dx, p.DX(0), true)
	}
}

// run calls a method of the inner layer. For the duration of the call, it replaces the input, the output and their
// gradients in the pass with x, dx, y and dy.
func (a adapter) run(p *Pass, method func(Layer, *Pass), x, dx, y, dy []float32) {
	outer, node := p.v, p.v.Node
	outerX, outerDX := node.X[0], node.DX[0]
	node.X[0], p.v.Y, p.v.DY = x, y, dy
	if outerDX != nil {
		node.DX[0] = dx
	}
	if a.updatePass != nil {
		a.updatePass(p)
	}
	method(a.inner, p)
	p.v, node.X[0], node.DX[0] = outer, outerX, outerDX
}

// KeepsDY implements Keeper.
func (a adapter) KeepsDY() bool {
	l, ok := a.inner.(Keeper)
	return a.y.move != nil || ok && l.KeepsDY()
}

// Saves implements Saver.
func (a adapter) Saves(trained bool) Saved {
	if l, ok := a.inner.(Saver); a.y.move == nil && (!ok || l.Saves(trained)&SavesY != 0) {
		return SavesY
	}
	return SavesNothing
}

// RelativeCost returns the inner layer's cost per multiply-add, relative to a dense layer. It returns 1 if the inner
// layer does not report a cost.
func (a adapter) RelativeCost() float64 {
	if l, ok := a.inner.(interface{ RelativeCost() float64 }); ok {
		return l.RelativeCost()
	}
	return 1
}
