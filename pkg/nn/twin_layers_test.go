package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// forward computes one layer. A layer that is fused or only reshapes its input has no
// Layer in the plan, but its kind is known.
func (l *layer64) forward() {
	fit := l.n.Layer
	if fit == nil {
		fit = l.refit()
	}
	switch f := settings(fit).(type) {
	case nil: // another shape
		copy(l.y, l.x[0])
	case activation:
		for i, v := range l.x[0] {
			l.y[i] = act64(f, v)
		}
	case composition:
		l.composition(f.program)
	case softmax:
		l.composition(f.program)
	case l2Norm:
		l.composition(f.program)
	case dense:
		l.dense(l.y, l.x[0], l.p[0], f.in, f.out)
		if f.bias {
			addRows(l.y, l.p[1])
		}
		for i, limit := 0, float64(f.softcap); i < len(l.y) && limit > 0; i++ {
			l.y[i] = limit * math.Tanh(l.y[i]/limit)
		}
	case conv:
		l.conv(f.c, l.x[0], l.y, false)
	case conv1d:
		l.conv1d(f.c)
	case convTranspose:
		l.conv(f.c, l.x[0], l.y, true)
	case pool:
		l.pool(f)
	case sequencePool:
		l.sequencePool(f)
	case dropout, gaussianNoise, sample:
		l.random(f)
	case batchNorm, layerNorm, groupNorm:
		l.normalise(f)
	case sdpa, relativeBias, rmsNorm, lora, tokenTypes:
		l.transformer(f)
	case causalConv:
		l.causalConv(f)
	case deltaRule:
		l.deltaRule(f)
	case piecewise, ensembleHead:
		l.table(f)
	case attention:
		l.attention(f)
	case recurrent:
		for k := range f.dirs {
			l.recurrent(f, k)
		}
	default:
		l.move(f)
	}
}

// refit returns the layer of a node as it was before fusing, or nil if the node only
// reshapes.
func (l *layer64) refit() Layer {
	if slices.Contains([]string{"flatten", "reshape", "identity"}, l.n.Kind) {
		return nil
	}
	p := l.tr.plan
	var in []Value
	for _, v := range l.n.In {
		in = append(in, p.g.Values[v].Value)
	}
	_, f, err := layer.FitOne(Node{Kind: l.n.Kind, Fields: l.n.Args}, p.g.Recipe.Input, in...)
	if err != nil {
		panic(err)
	}
	return f.Layer
}

// dense computes y = x wᵀ.
func (l *layer64) dense(y, x, w []float64, in, out int) {
	for r := range len(x) / in {
		for o := range out {
			for i := range in {
				y[r*out+o] += x[r*in+i] * w[o*in+i]
			}
		}
	}
}

func addRows(y, row []float64) {
	for i := range y {
		y[i] += row[i%len(row)]
	}
}

// conv computes the convolution c or, backwards, its gradient with respect to the input.
func (l *layer64) conv(c tensor.Conv, x, y []float64, backwards bool) {
	oh, ow, channels, plane := c.OutH(), c.OutW(), c.OutC, c.OutH()*c.OutW()
	if backwards {
		channels, plane = c.InC, c.H*c.W
	}
	perIn, perOut := c.InC/c.Groups, c.OutC/c.Groups
	for i := range l.b.Len() * c.OutC * oh * ow * perIn * c.KH * c.KW {
		kw, kh, ic := i%c.KW, i/c.KW%c.KH, i/c.KW/c.KH%perIn
		at := i / c.KW / c.KH / perIn
		ox, oy, oc, n := at%ow, at/ow%oh, at/ow/oh%c.OutC, at/ow/oh/c.OutC
		ix, iy := ox*c.StrideW-c.PadW+kw*c.DilW, oy*c.StrideH-c.PadH+kh*c.DilH
		if ix < 0 || iy < 0 || ix >= c.W || iy >= c.H {
			continue
		}
		in := ((n*c.InC+oc/perOut*perIn+ic)*c.H+iy)*c.W + ix
		w := l.p[0][((oc*perIn+ic)*c.KH+kh)*c.KW+kw]
		if backwards {
			y[in] += x[at] * w
		} else {
			y[at] += x[in] * w
		}
	}
	if len(l.p) > 1 {
		for i := range y {
			y[i] += l.p[1][i/plane%channels]
		}
	}
}

func (l *layer64) pool(f pool) {
	c := f.c
	oh, ow := c.OutH(), c.OutW()
	for at := range l.y {
		ox, oy, plane := at%ow, at/ow%oh, at/ow/oh
		top, sum, counted := math.Inf(-1), 0.0, 0
		for k := range c.KH * c.KW {
			ix, iy := ox*max(c.StrideW, 1)-c.PadW+k%c.KW, oy*max(c.StrideH, 1)-c.PadH+k/c.KW
			if ix >= 0 && iy >= 0 && ix < c.W && iy < c.H {
				v := l.x[0][(plane*c.H+iy)*c.W+ix]
				top, sum, counted = max(top, v), sum+v, counted+1
			} else if l.n.Args["count_include_pad"] == true && ix < c.W+c.PadW && iy < c.H+c.PadH {
				counted++
			}
		}
		l.y[at] = sum / float64(counted)
		if f.max {
			l.y[at] = top
		}
	}
}

// conv1d reads padding as zeros. The input of c includes the zeros of a causal layer.
func (l *layer64) conv1d(c tensor.Conv) {
	steps, x := l.input().Shape[1], make([]float64, l.b.Len()*c.InC*c.W)
	for row := range l.b.Len() * c.InC {
		copy(x[(row+1)*c.W-steps:], l.x[0][row*steps:][:l.length(1, row/c.InC)])
	}
	l.conv(c, x, l.y, false)
}

func (l *layer64) input() Value { return l.tr.plan.g.Values[l.n.In[0]].Value }

// length returns the length of record r along an axis, without its padding.
func (l *layer64) length(axis, r int) int {
	lengths := l.input().Padding.Along(axis)
	if lengths == nil {
		return l.input().Shape[axis]
	}
	n := len(lengths) - 1
	return lengths[slices.Index(append(slices.Clone(l.b.Inputs[0].I32[r*n:][:n]), 0), 0)]
}

func (l *layer64) skips(r, i int) bool {
	if token := l.n.Args.Int("padding"); token >= 0 {
		return int(l.b.Inputs[0].I32[r*l.input().Shape[0]+i]) == token
	}
	return i >= l.length(0, r)
}

func (l *layer64) sequencePool(f sequencePool) {
	size, axis, position, feature := len(l.x[0])/l.b.Len(), 0, f.dim, 1
	if l.n.Kind != "sequence_pool" {
		axis, position, feature = 1, 1, size/f.dim
	}
	for at := range l.y {
		r, j := at/f.dim, at%f.dim
		var x []float64
		sum := 0.0
		for i := range l.length(axis, r) {
			x = append(x, l.x[0][r*size+i*position+j*feature])
			sum += x[i]
		}
		if len(x) > 0 {
			l.y[at] = map[string]float64{"mean": sum / float64(len(x)), "max": slices.Max(x), "first": x[0], "last": x[len(x)-1]}[f.kind]
		}
	}
}

func (l *layer64) random(f any) {
	x, eng := l.x[0], l.tr.grad.Eng
	switch f := f.(type) {
	case dropout:
		mask := l.draws(f.size/f.each, func(p *Pass, i int, to []float32) { eng.DropoutMask(to, f.keep, p.Stream(i), 0) })
		for i, v := range x {
			l.y[i] = v * mask[i/f.each]
		}
	case gaussianNoise:
		noise := l.draws(f.size, func(p *Pass, i int, to []float32) { eng.Normal(to, 0, f.deviation, p.Stream(i), 0) })
		for i, v := range x {
			l.y[i] = v + noise[i]
		}
	case sample:
		code := l.draws(f.n, func(p *Pass, i int, to []float32) { eng.Normal(to, 0, 1, p.Stream(i), 0) })
		for i, e := range code {
			r, j := i/f.n, i%f.n
			m, s := x[r*2*f.n+j], softplus64(x[(r*2+1)*f.n+j])
			l.y[i] = m + s*e
			l.extra += l.weight(r) * float64(f.beta) * (0.5*(m*m+s*s-1) - math.Log(s))
		}
	}
}

// normalise normalizes the elements that share a mean, and then applies the scale and
// shift of each.
func (l *layer64) normalise(f any) {
	switch f := f.(type) {
	case layerNorm:
		for r := 0; r < len(l.y); r += f.cols {
			standardise(l.y, l.x[0], span64(r, f.cols), float64(f.epsilon))
		}
		l.affine(f.cols, 1)
	case groupNorm:
		each := f.channels / f.groups * f.plane
		for r := 0; r < len(l.y); r += each {
			standardise(l.y, l.x[0], span64(r, each), float64(f.epsilon))
		}
		l.affine(f.channels, f.plane)
	case batchNorm:
		groups := []int{0, l.b.Len()} // records that are normalized together
		if f.perLane {
			groups = l.b.Rows
		}
		for g := range groups[1:] {
			for c := range f.channels {
				var at []int
				for r := groups[g]; r < groups[g+1]; r++ {
					at = append(at, span64((r*f.channels+c)*f.plane, f.plane)...)
				}
				switch {
				case l.n.Factor > 0:
					standardise(l.y, l.x[0], at, float64(f.epsilon))
				default:
					mean, variance := l.tr.params.Buffers[l.n.BufferIndices[0]][c], l.tr.params.Buffers[l.n.BufferIndices[1]][c]
					for _, i := range at {
						l.y[i] = (l.x[0][i] - float64(mean)) / math.Sqrt(float64(variance)+float64(f.epsilon))
					}
				}
			}
		}
		l.affine(f.channels, f.plane)
	}
}

func span64(from, n int) []int {
	at := make([]int, n)
	for i := range at {
		at[i] = from + i
	}
	return at
}

// standardize normalizes the elements at some places to mean 0 and variance 1.
func standardise(y, x []float64, at []int, epsilon float64) {
	mean, variance := 0.0, 0.0
	for _, i := range at {
		mean += x[i] / float64(len(at))
	}
	for _, i := range at {
		variance += (x[i] - mean) * (x[i] - mean) / float64(len(at))
	}
	for _, i := range at {
		y[i] = (x[i] - mean) / math.Sqrt(variance+epsilon)
	}
}

func (l *layer64) affine(channels, plane int) {
	if len(l.p) == 0 {
		return
	}
	for i := range l.y {
		c := i / plane % channels
		l.y[i] *= l.p[0][c]
		if len(l.p) > 1 {
			l.y[i] += l.p[1][c]
		}
	}
}

func (l *layer64) attention(f attention) {
	t, d, w := f.steps, f.dim, f.dim/f.heads
	qkv := make([]float64, 3*len(l.y))
	l.dense(qkv, l.x[0], l.p[0], d, 3*d)
	addRows(qkv, l.p[1])
	heads := make([]float64, len(l.y))
	for at := range l.b.Len() * f.heads * t {
		i, h, r := at%t, at/t%f.heads, at/t/f.heads
		of := func(step, part int) []float64 { return qkv[(r*t+step)*3*d+part*d+h*w:][:w] }
		scores := make([]float64, t)
		for j := range scores {
			if f.causal && j > i || j != i && l.skips(r, j) {
				scores[j] = math.Inf(-1)
				continue
			}
			scores[j] = dot64(of(i, 0), of(j, 1)) / math.Sqrt(float64(w))
		}
		lse := logSumExp(scores)
		for j, s := range scores {
			for k, v := range of(j, 2) {
				heads[(r*t+i)*d+h*w+k] += math.Exp(s-lse) * v
			}
		}
	}
	l.dense(l.y, heads, l.p[2], d, d)
	addRows(l.y, l.p[3])
}

// recurrent runs direction k of every record.
func (l *layer64) recurrent(f recurrent, k int) {
	steps, h, n := l.input().Shape[0], f.hidden, f.gates*f.hidden
	wi, wh, bi, bh := l.p[4*k], l.p[4*k+1], l.p[4*k+2], l.p[4*k+3]
	for r := range l.b.Len() {
		state, memory := make([]float64, h), make([]float64, h)
		for i := range steps {
			now := i
			if k == 1 {
				now = steps - 1 - i
			}
			if !l.skips(r, now) {
				a, b := slices.Clone(bi), slices.Clone(bh)
				l.dense(a, l.x[0][(r*steps+now)*f.in:][:f.in], wi, f.in, n)
				l.dense(b, state, wh, h, n)
				state = cell64(l.n.Kind, a, b, state, memory)
			}
			if !f.last {
				copy(l.y[((r*steps+now)*f.dirs+k)*h:], state)
			}
		}
		if f.last {
			copy(l.y[(r*f.dirs+k)*h:], state)
		}
	}
}

// cell64 computes one step: the state from the products with the input, a, and with the
// previous state, b. It changes the memory of lstm.
func cell64(kind string, a, b, before, memory []float64) []float64 {
	h := len(before)
	state := make([]float64, h)
	gate := func(k, i int) float64 { return a[k*h+i] + b[k*h+i] }
	for i := range state {
		switch kind {
		case "rnn":
			state[i] = math.Tanh(gate(0, i))
		case "lstm":
			memory[i] = sigmoid64(gate(1, i))*memory[i] + sigmoid64(gate(0, i))*math.Tanh(gate(2, i))
			state[i] = sigmoid64(gate(3, i)) * math.Tanh(memory[i])
		case "gru":
			z := sigmoid64(gate(1, i))
			state[i] = (1-z)*math.Tanh(a[2*h+i]+sigmoid64(gate(0, i))*b[2*h+i]) + z*before[i]
		}
	}
	return state
}

// move computes the layers that only move, add or multiply numbers.
func (l *layer64) move(f any) {
	switch f := f.(type) {
	case embedding:
		for i := range l.b.Len() * f.each {
			token := l.b.Inputs[0].I32[i]
			if f.column >= 0 {
				token = l.b.Inputs[0].I32[i*f.columns+f.column]
			}
			copy(l.y[i*f.dim:][:f.dim], l.p[0][int(token)*f.dim:])
		}
	case computedEmbedding:
		for i := range l.b.Len() * f.each {
			copy(l.y[i*f.dim:][:f.dim], l.p[0][int(l.x[0][i*f.columns/f.each+max(f.column, 0)])*f.dim:])
		}
	case toNumbers:
		for i := range l.y {
			l.y[i] = float64(l.b.Inputs[0].I32[i])
		}
	case positions:
		table := doubles(f.fixed)
		if f.fixed == nil {
			table = l.p[0]
		}
		copy(l.y, l.x[0])
		addRows(l.y, table[f.offset*f.dim:][:f.steps*f.dim])
	case add:
		for _, x := range l.x {
			addRows(l.y, x)
		}
	default:
		panic("no twin of " + l.n.Kind)
	}
}
