package nn

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// twin computes a step of a trainer's networks again, in float64 and directly from the
// definitions of the layers. It takes random numbers from the same streams. Gradients are
// checked against it.
type twin struct {
	members [][]float64 // the outputs of the members of the last ensemble_head
	tr      *Trainer
	b       *Batch
	w       []float64 // all parameters
	// extra is the weighted sum of what layers add to the loss.
	extra float64
	// stops are the inputs of stop_gradient in the first computation: see stopped.
	stops    [][]float64
	nextStop int
}

func newTwin(tr *Trainer, b *Batch) *twin {
	return &twin{tr: tr, b: b, w: doubles(tr.params.Flat)}
}

func doubles(x []float32) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = float64(v)
	}
	return y
}

// layer64 is one layer applied to all records.
type layer64 struct {
	*twin
	n   *graph.Node
	nth int
	x   [][]float64 // inputs
	y   []float64   // output, zero at first
	p   [][]float64 // parameters
}

// loss returns the loss of network net: the weighted sum over the records.
func (t *twin) loss(net int) float64 {
	t.extra, t.nextStop = 0, 0
	x := doubles(t.b.Inputs[0].F32)
	switch r := t.tr.plan.run.(type) {
	case autoencoder:
		target := x
		if r != (autoencoder{}) {
			x = doubles(t.tr.exec.run.Step.Keep[0][:t.b.Len()*t.tr.plan.g.Recipe.Keep[0]]) // the records with noise
		}
		return t.sum(t.forward(0, x, 0), target)
	case variational:
		return t.sum(t.forward(0, x, 0), x) + t.extra
	case gan:
		made := t.forward(generatorNet, doubles(t.tr.exec.run.Step.Keep[latentKeep][:t.b.Len()*t.tr.plan.g.Recipe.Keep[latentKeep]]), 0)
		if net == generatorNet {
			return t.sum(t.forward(discriminatorNet, made, 1), t.all(1))
		}
		return t.sum(t.forward(discriminatorNet, x, 0), t.all(float64(r.real))) + t.sum(t.forward(discriminatorNet, made, 1), t.all(0))
	}
	y := t.forward(0, x, 0)
	if t.tr.plan.g.Heads[0].Ensemble == nil {
		return t.sum(y, doubles(t.b.Targets[0].F32)) + t.extra
	}
	for _, own := range t.members {
		t.extra += t.sum(own, doubles(t.b.Targets[0].F32)) / float64(len(t.members))
	}
	return t.extra
}

// all returns targets that are v for every record.
func (t *twin) all(v float64) []float64 {
	y := make([]float64, t.b.Len())
	for i := range y {
		y[i] = v
	}
	return y
}

// forward applies a network and returns the values that the loss or the next network
// reads.
func (t *twin) forward(net int, x []float64, nth int) []float64 {
	p := t.tr.plan
	n := &p.g.Nets[net]
	values := make([][]float64, len(p.g.Values))
	values[n.InputValue] = x
	for i := n.From; i < n.To; i++ {
		node := &p.g.Nodes[i]
		l := &layer64{twin: t, n: node, nth: nth, y: make([]float64, t.b.Len()*p.g.Values[node.OutValue].Size)}
		for _, v := range node.In[:len(node.In)-node.Extra] { // a sum that it does as well is a node of its own here
			l.x = append(l.x, values[v])
		}
		for _, j := range node.ParamIndices {
			l.p = append(l.p, t.w[p.g.Params[j].Offset:][:p.g.Params[j].Size()])
		}
		l.forward()
		values[node.OutValue] = l.y
	}
	return values[n.Logits]
}

// weight returns the weight of record r in the loss.
func (t *twin) weight(r int) float64 {
	if t.b.Weights == nil {
		return 1
	}
	return float64(t.b.Weights[r])
}

// pass returns a Pass with the random streams of the layer.
func (l *layer64) pass() *Pass {
	p := new(Pass)
	*layer.ViewOf(p) = layer.View{Engine: l.tr.exec.run.Eng, Room: &l.tr.exec.run.Mem.Room, Node: &layer.Node{Number: l.n.Number}, Batch: l.b, Rows: l.b.Len(), Bounds: l.b.Rows, Nth: l.nth}
	return p
}

// draws fills each elements per record with random numbers, lane by lane.
func (l *layer64) draws(each int, fill func(p *Pass, lane int, to []float32)) []float64 {
	p := l.pass()
	out := make([]float32, l.b.Len()*each)
	for i := range p.LaneCount() {
		from, to := p.Lane(i)
		fill(p, i, out[from*each:to*each])
	}
	return doubles(out)
}

// sum returns the loss of the output x. The target is y or, if that is nil, the classes
// of the batch.
func (t *twin) sum(x, y []float64) float64 {
	loss, total := t.tr.plan.g.Heads[0].Objective, 0.0
	rows := t.b.Len() * loss.Rows()
	cols := len(x) / rows
	for r := range rows {
		row := x[r*cols:][:cols]
		w := t.weight(r / loss.Rows())
		switch l := settings(loss).(type) {
		case crossEntropy:
			total += w * t.crossEntropy(l, row, r)
		case composedLoss:
			total += w * t.composedLoss(l, row, y, r)
		case raw:
			if result := t.program(l.program, [][]float64{row, y[r*l.y:][:l.y]}, nil); result[1] != 0 || !math.IsNaN(result[0]) {
				total += w * result[0]
			}
		case divergence:
			for i, v := range y[r*cols:][:cols] {
				total += w * v * (math.Log(v) - (row[i] - logSumExp(row)))
			}
		case pinball:
			for i, v := range row {
				d, q := y[(r*cols+i)/len(l.levels)]-v, l.levels[i%len(l.levels)]
				total += w * max(q*d, (q-1)*d)
			}
		case multinomial:
			classes := ranking.Relevant(t.b.Targets[0].I32[r*l.length:][:l.length])
			for _, c := range classes {
				total += w * (logSumExp(row) - row[c]) / float64(len(classes))
			}
		case ctc:
			total += w * ctc64(l, row, t.b.Targets[0].I32[r*l.length:][:l.length])
		default:
			panic("no twin of the loss")
		}
	}
	return total
}

func (t *twin) crossEntropy(l crossEntropy, row []float64, r int) float64 {
	lse, c, s := logSumExp(row), int(t.b.Targets[0].I32[r]), float64(l.smoothing)
	if c == l.ignore {
		return 0
	}
	target := make([]float64, len(row))
	share := 1.0
	if t.b.Shares != nil {
		share = float64(t.b.Shares[r/l.rows])
		target[t.b.Others[r]] += (1 - s) * (1 - share)
	}
	target[c] += (1 - s) * share
	sum := 0.0
	for i, v := range row {
		sum += (target[i] + s/float64(len(row))) * (lse - v)
	}
	if l.weights != nil {
		sum *= float64(l.weights[c])
	}
	return sum
}

// composedLoss returns the loss of row r, whose output is x. Built-in losses follow their formulas.
func (t *twin) composedLoss(l composedLoss, x, y []float64, r int) (sum float64) {
	in := [][]float64{x, nil, nil, {1}}
	if !l.class {
		in[1] = y[r*l.y:][:l.y]
	} else if in[1] = []float64{float64(t.b.Targets[0].I32[r])}; t.b.Shares != nil {
		in[2], in[3][0] = []float64{float64(t.b.Others[r])}, float64(t.b.Shares[r])
	}
	node := t.tr.plan.g.Heads[0].Loss
	if node.Kind == objective.CustomLoss {
		return t.program(l.program, in, nil)[0]
	}
	kind, _ := schema.Lookup(objective.Losses(), node, "loss", new(Errors))
	a, _ := kind.Args(node)
	for i, v := range x {
		target := in[1][i%l.y]
		switch d, delta := math.Abs(v-target), a.Float("delta"); node.Kind {
		case "binary_cross_entropy":
			if in[2] != nil {
				target = in[3][0]*target + (1-in[3][0])*in[2][0]
			}
			sum += a.Float("positive_weight")*target*softplus64(-v) + (1-target)*softplus64(v)
		case "hinge":
			if i != int(target) {
				sum += max(0, a.Float("margin")+v-x[int(target)]) / float64(len(x))
			}
		case "mse":
			sum += d * d
		case "mae":
			sum += d
		case "huber":
			sum += min(d, delta) * (d - min(d, delta)/2)
		default:
			panic("no twin of the loss")
		}
	}
	return sum
}

// ctc64 follows the chain of labels with blanks between them, in probabilities.
func ctc64(l ctc, x []float64, labels []int32) float64 {
	n := len(labels)
	for n > 0 && labels[n-1] == l.blank {
		n--
	}
	chain := []int32{l.blank}
	for _, c := range labels[:n] {
		chain = append(chain, c, l.blank)
	}
	at := make([]float64, len(chain))
	at[0] = 1
	for t := range l.steps {
		row := x[t*l.classes:][:l.classes]
		next := make([]float64, len(chain))
		for s, c := range chain {
			in := at[s]
			if s > 0 && (t > 0 || s == 1) {
				in += at[s-1]
			}
			if t > 0 && s > 1 && c != l.blank && c != chain[s-2] {
				in += at[s-2]
			}
			next[s] = in * math.Exp(row[c]-logSumExp(row))
		}
		at = next
	}
	last := at[len(at)-1]
	if len(at) > 1 {
		last += at[len(at)-2]
	}
	return -math.Log(last)
}

func logSumExp(x []float64) float64 {
	top := math.Inf(-1)
	for _, v := range x {
		top = max(top, v)
	}
	sum := 0.0
	for _, v := range x {
		sum += math.Exp(v - top)
	}
	return top + math.Log(sum)
}

func sigmoid64(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

func softplus64(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) }

func act64(a activation, x float64) float64 {
	switch a.act {
	case tensor.ActReLU:
		return max(x, 0)
	case tensor.ActSigmoid:
		return sigmoid64(x)
	case tensor.ActTanh:
		return math.Tanh(x)
	case tensor.ActLeakyReLU:
		return max(x, 0) + float64(a.slope)*min(x, 0)
	case tensor.ActELU:
		return max(x, 0) + float64(a.slope)*math.Expm1(min(x, 0))
	case tensor.ActGELU:
		return x * 0.5 * (1 + math.Erf(x/math.Sqrt2))
	case tensor.ActSiLU:
		return x * sigmoid64(x)
	case tensor.ActReLU6:
		return min(max(x, 0), 6)
	case tensor.ActHardSwish:
		return x * min(max(x+3, 0), 6) / 6
	case tensor.ActGELUTanh:
		return x / 2 * (1 + math.Tanh(math.Sqrt(2/math.Pi)*(x+0.044715*x*x*x)))
	case tensor.ActSoftplus:
		return softplus64(x)
	}
	panic("no twin of the activation")
}
