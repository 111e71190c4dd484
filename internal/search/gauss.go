package search

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// process is a Gaussian process with a Matérn kernel (ν = 5/2) and one length scale per hyperparameter. Fitting it to n
// trials takes O(n³) time. Its results are bit-identical on every machine.
type process struct {
	fields  []Field
	x       [][]float64 // the normalized hyperparameter values of each trial
	lengths []float64
	noise   float64
	chol    [][]float64 // the lower-triangular Cholesky factor of the kernel matrix
	weights []float64   // K⁻¹ y, where K is the kernel matrix and y holds the observed results
}

// kernel returns the covariance of the results at two points in the search space.
func (p *process) kernel(a, b []float64) float64 {
	square := 0.0
	for i := range a {
		d := (a[i] - b[i]) / p.lengths[i]
		if p.fields[i].Values != nil { // A list is unordered, so only equality matters.
			d = 0
			if a[i] != b[i] {
				d = 1 / p.lengths[i]
			}
		}
		square += float64(d * d)
	}
	r := math.Sqrt(float64(5 * square))
	return float64((1 + r + float64(r*r)/3) * detmath.Exp(-r))
}

// fit conditions the process on the results y, and returns their log likelihood. ok is false if the kernel matrix is
// singular.
func (p *process) fit(y []float64) (likelihood float64, ok bool) {
	n := len(p.x)
	p.chol = make([][]float64, n)
	for i := range n {
		p.chol[i] = make([]float64, i+1)
		for j := range i + 1 {
			sum := p.kernel(p.x[i], p.x[j])
			if i == j {
				sum += p.noise
			}
			for k := range j {
				sum -= float64(p.chol[i][k] * p.chol[j][k])
			}
			if i != j {
				p.chol[i][j] = sum / p.chol[j][j]
				continue
			}
			if sum <= 0 {
				return 0, false
			}
			p.chol[i][i] = math.Sqrt(sum)
			likelihood -= detmath.Log(p.chol[i][i])
		}
	}
	half := p.forward(y)
	for _, v := range half {
		likelihood -= float64(v * v / 2)
	}
	p.weights = half
	for i := n - 1; i >= 0; i-- {
		for k := i + 1; k < n; k++ {
			p.weights[i] -= float64(p.chol[k][i] * p.weights[k])
		}
		p.weights[i] /= p.chol[i][i]
	}
	return likelihood, true
}

// forward solves L v = y for v by forward substitution, where L is the Cholesky factor of the kernel matrix.
func (p *process) forward(y []float64) []float64 {
	v := make([]float64, len(y))
	for i := range y {
		v[i] = y[i]
		for k := range i {
			v[i] -= float64(p.chol[i][k] * v[k])
		}
		v[i] /= p.chol[i][i]
	}
	return v
}

// predict returns the posterior mean and standard deviation at a point in the search space.
func (p *process) predict(x []float64) (mean, deviation float64) {
	k := make([]float64, len(p.x))
	for i := range p.x {
		k[i] = p.kernel(x, p.x[i])
		mean += float64(k[i] * p.weights[i])
	}
	variance := 1 + p.noise
	for _, v := range p.forward(k) {
		variance -= float64(v * v)
	}
	return mean, math.Sqrt(max(variance, 1e-12))
}

// improvement returns the expected improvement at point x over the best result so far.
func (p *process) improvement(x []float64, best float64) float64 {
	mean, deviation := p.predict(x)
	z := (best - mean) / deviation
	density := detmath.Exp(-float64(z*z)/2) / math.Sqrt(2*math.Pi)
	return float64((best-mean)*normal(z)) + float64(deviation*density)
}

// normal returns the standard normal cumulative distribution function at z, with an error below 1e-7 (Abramowitz and
// Stegun 26.2.17).
func normal(z float64) float64 {
	t := 1 / (1 + float64(0.2316419*math.Abs(z)))
	sum := 0.0
	for _, c := range []float64{1.330274429, -1.821255978, 1.781477937, -0.356563782, 0.319381530} {
		sum = float64((sum + c) * t)
	}
	tail := float64(detmath.Exp(-float64(z*z)/2) / math.Sqrt(2*math.Pi) * sum)
	if z < 0 {
		return tail
	}
	return 1 - tail
}

// learn standardizes the results and fits a Gaussian process to them. It tries random length scales and noise levels,
// and keeps those with the highest likelihood. It also returns the standardized results.
func learn(fields []Field, x [][]float64, results []float64, draw philox.Stream) (best *process, y []float64) {
	const tries = 40
	y = standardized(results)
	maxLikelihood := math.Inf(-1)
	for try := range tries {
		p := &process{fields: fields, x: x, lengths: make([]float64, len(fields))}
		number := func(i int) float64 { return float64(draw.Float32(uint64(try*(len(fields)+1) + i))) }
		for i := range p.lengths {
			p.lengths[i] = float64(0.1 * detmath.Exp(float64(number(i)*detmath.Log(40)))) // log-uniform from 0.1 to 4
		}
		p.noise = float64(1e-4 * detmath.Exp(float64(number(len(fields))*detmath.Log(3e3)))) // log-uniform from 1e-4 to 0.3
		if likelihood, ok := p.fit(y); ok && (best == nil || likelihood > maxLikelihood) {
			best, maxLikelihood = p, likelihood
		}
	}
	return best, y
}
