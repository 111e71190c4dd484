package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// gaussianNoise adds normal random numbers to its input in training. The noise is a function of the seed, the layer,
// the epoch, the step, the lane and the record's index in the lane, so it does not depend on which worker computes it.
type gaussianNoise struct {
	deviation float32
	size      int
}

func noiseKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "gaussian_noise", Class: schema.ClassLayer, Shapes: schema.SameShape, Summary: "adds Gaussian noise during training",
			Fields: []schema.Field{schema.Number("deviation", 0.1, "standard deviation of the noise").AtLeast(0).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("gaussian_noise")
			if !ok {
				return Fitted{}
			}
			return Fitted{Layer: gaussianNoise{deviation: float32(s.Float("deviation")), size: shapes.Size(in)}, Out: in, Scratch: shapes.Size(in), Random: true}
		},
	}
}

func (l gaussianNoise) Forward(p *Pass) {
	if !p.Training() {
		copy(p.Y(), p.X(0))
		return
	}
	draws := p.Scratch()
	for i := range p.LaneCount() {
		from, to := p.Lane(i)
		p.Engine().Normal(draws[from*l.size:to*l.size], 0, l.deviation, p.Stream(i), 0)
	}
	p.Engine().Add(p.Y(), p.X(0), draws)
}

func (l gaussianNoise) Backward(p *Pass) {
	if dx := p.DX(0); dx != nil {
		copy(dx, p.DY())
	}
}

// sample draws the latent vector of a variational autoencoder. For every latent element, its input (B, 2F) holds a mean
// m and a value whose softplus is the standard deviation s:
//
//	z = m + s*e,  e normal; in predictions z = m
//
// The layer also adds beta times the KL divergence from the standard normal distribution to the loss of each record.
// That divergence is sum((m² + s² - 1)/2 - log(s)).
type sample struct {
	n    int
	beta float32
}

// minDeviation is a lower bound on the standard deviation, which keeps its logarithm finite.
const minDeviation = 1e-6

// SampleName is the job file name of the layer that samples the latent vector of a variational autoencoder.
const SampleName = "gaussian_sample"

func sampleKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: SampleName, Class: schema.ClassLayer, Shapes: "(2 n) -> (n)",
			Summary: "samples the latent vector of a variational autoencoder. The first half of the input holds the means, and softplus turns the " +
				"second half into the standard deviations",
			Fields: []schema.Field{schema.Number("beta", 1, "weight in the loss of the KL divergence between the latent distribution and the standard normal distribution").AtLeast(0).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one(SampleName)
			if !ok {
				return Fitted{}
			}
			if len(in) != 1 || in[0]%2 != 0 {
				s.Fail("", "gaussian_sample needs an even number of inputs (half for the means and half for the deviations), but its input has shape %s", shapes.String(in))
				return Fitted{}
			}
			n := in[0] / 2
			return Fitted{Layer: sample{n: n, beta: float32(s.Float("beta"))}, Out: []int{n}, Keep: []int{n, n}, Scratch: n, Loss: true, Drawn: true}
		},
	}
}

func (l sample) Forward(p *Pass) {
	draws, deviations := p.Keep(0), p.Keep(1)
	clear(draws)
	if p.Drawing() {
		for i := range p.LaneCount() {
			from, to := p.Lane(i)
			p.Engine().Normal(draws[from*l.n:to*l.n], 0, 1, p.Stream(i), 0)
		}
	}
	x, y := p.X(0), p.Y()
	for r := range p.Rows() {
		mean, s := x[r*2*l.n:][:l.n], deviations[r*l.n:][:l.n]
		p.Engine().ActForward(s, x[(r*2+1)*l.n:][:l.n], tensor.ActSoftplus)
		for i, d := range s {
			s[i] = max(d, minDeviation)
		}
		logs := p.Scratch()[:l.n]
		p.Engine().Log(logs, s)
		divergence := 0.0
		for i, m := range mean {
			y[r*l.n+i] = m + float32(s[i]*draws[r*l.n+i])
			divergence += float64(0.5*(float64(m*m)+float64(s[i]*s[i])-1)) - float64(logs[i])
		}
		p.AddLoss(r, float32(float64(l.beta)*divergence))
	}
}

// Backward implements [Layer]. It includes the gradient of the KL term, which is beta*m for the mean m and beta*(s -
// 1/s) for the standard deviation s.
func (l sample) Backward(p *Pass) {
	dx, x, dy := p.DX(0), p.X(0), p.DY()
	if dx == nil {
		return
	}
	draws, deviations := p.Keep(0), p.Keep(1)
	for r := range p.Rows() {
		beta := l.beta * p.Weight(r)
		mean, raw := dx[r*2*l.n:][:l.n], dx[(r*2+1)*l.n:][:l.n]
		for i := range mean {
			at := r*l.n + i
			s := deviations[at]
			mean[i] = dy[at] + float32(beta*x[r*2*l.n+i])
			raw[i] = float32(dy[at]*draws[at]) + float32(beta*(s-1/s))
		}
		p.Engine().ActBackward(raw, raw, x[(r*2+1)*l.n:][:l.n], deviations[r*l.n:][:l.n], tensor.ActSoftplus)
	}
}
