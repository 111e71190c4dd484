package layer

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Init chooses the initial values of a parameter.
type Init struct {
	// Kind is the name of the initializer. It is "ones", "constant", or one of the values that a job can give in a
	// layer's init field, such as "he_normal".
	Kind string
	// FanIn is the number of inputs that each output sums over. FanOut is the number of outputs that each input
	// contributes to.
	FanIn, FanOut int
	// Deviation is the standard deviation for "normal"; 0 means 0.02.
	Deviation float64
	// Value is the value for "constant".
	Value float64
}

// usualDeviation is the default of Init.Deviation.
const usualDeviation = 0.02

// deviationField returns the schema of the "deviation" field, which sets the standard deviation with which a table of
// vectors is initialized.
func deviationField(def float64) schema.Field {
	return schema.Number("deviation", def, "standard deviation of the initial vectors, drawn from a normal distribution").Over(0)
}

// initNames lists the initializations that a job can choose for weights.
func initNames() []string {
	return []string{"uniform_fan_in", "he_normal", "he_uniform", "glorot_normal", "glorot_uniform",
		"lecun_normal", "lecun_uniform", "orthogonal", "normal", "zeros"}
}

// initField returns the field that chooses the initial weights of a layer.
func initField(def string) schema.Field {
	return schema.Word("init", def, initNames(), "how the weights are initialized. `uniform_fan_in` draws the weights and the bias uniformly "+
		"from ±1/sqrt(inputs), and the other methods start the bias at 0. Glorot is also known as Xavier initialization, and He as Kaiming "+
		"initialization")
}

// biasInit returns the initializer for a bias whose weights use the initializer w. With uniform_fan_in, the bias is
// initialized like the weights. Otherwise it starts at zero.
func biasInit(w Init) Init {
	if w.Kind == "uniform_fan_in" {
		return w
	}
	return Init{Kind: "zeros"}
}

// FillInit sets w to the initial values of a parameter.
func FillInit(in Init, eng *tensor.Engine, w []float32, shape []int, s philox.Stream) {
	fanIn, both := float64(in.FanIn), float64(in.FanIn+in.FanOut)
	switch in.Kind {
	case "uniform_fan_in":
		uniform(eng, w, 1/math.Sqrt(fanIn), s)
	case "he_uniform":
		uniform(eng, w, math.Sqrt(6/fanIn), s)
	case "glorot_uniform":
		uniform(eng, w, math.Sqrt(6/both), s)
	case "lecun_uniform":
		uniform(eng, w, math.Sqrt(3/fanIn), s)
	case "he_normal":
		normal(eng, w, math.Sqrt(2/fanIn), s)
	case "glorot_normal":
		normal(eng, w, math.Sqrt(2/both), s)
	case "lecun_normal":
		normal(eng, w, math.Sqrt(1/fanIn), s)
	case "normal":
		normal(eng, w, cmp.Or(in.Deviation, usualDeviation), s)
	case "orthogonal":
		orthogonal(eng, w, shape[0], s)
	case "ones":
		eng.Fill(w, 1)
	case "constant":
		eng.Fill(w, float32(in.Value))
	default:
		clear(w)
	}
}

// uniform fills w with random numbers that are uniformly distributed in [-limit, limit).
func uniform(eng *tensor.Engine, w []float32, limit float64, s philox.Stream) {
	inPieces(eng, w, func(e *tensor.Engine, piece []float32, from uint64) {
		e.Uniform(piece, float32(-limit), float32(limit), s, from)
	})
}

func normal(eng *tensor.Engine, w []float32, deviation float64, s philox.Stream) {
	inPieces(eng, w, func(e *tensor.Engine, piece []float32, from uint64) { e.Normal(piece, 0, float32(deviation), s, from) })
}

// drawPiece is the number of random elements that one thread draws at a time. It must be even, because Engine.Normal
// generates numbers in pairs.
const drawPiece = 1 << 14

// inPieces splits w into pieces, and calls the given function in parallel to fill them with random numbers. The
// function's last argument is the offset of its piece in w. The random stream is indexed by that offset, so the result
// does not depend on the number of threads.
func inPieces(eng *tensor.Engine, w []float32, draw func(e *tensor.Engine, piece []float32, from uint64)) {
	const workPerDraw = 64 // in multiply-adds
	eng.Parallel(drawing{w, draw}, (len(w)+drawPiece-1)/drawPiece, workPerDraw*len(w))
}

type drawing struct {
	w    []float32
	draw func(e *tensor.Engine, piece []float32, from uint64)
}

// Run implements tensor.Tasks.
func (d drawing) Run(e *tensor.Engine, i int) {
	d.draw(e, d.w[i*drawPiece:min((i+1)*drawPiece, len(d.w))], uint64(i*drawPiece))
}

// orthogonal fills w with a random matrix whose rows are orthonormal, or whose columns are if there are fewer columns
// than rows. It applies the Gram-Schmidt process to normal random numbers. Every product is rounded before it is added,
// which rules out fused multiply-adds and makes the result bit-identical on all machines.
func orthogonal(eng *tensor.Engine, w []float32, rows int, s philox.Stream) {
	cols := len(w) / rows
	n, m := min(rows, cols), max(rows, cols)
	q := make([]float64, n*m)
	normal(eng, w, 1, s)
	for i, v := range w {
		q[i] = float64(v)
	}
	for i := range n {
		v := q[i*m:][:m]
		for range 2 { // Orthogonalize twice. The second pass removes the error that rounding left in the first.
			for j := range i {
				u := q[j*m:][:m]
				d := dot64(u, v)
				for k := range v {
					v[k] -= float64(d * u[k])
				}
			}
		}
		norm := math.Sqrt(dot64(v, v))
		for k := range v {
			v[k] /= norm
		}
	}
	for i := range n {
		for k := range m {
			if rows <= cols {
				w[i*cols+k] = float32(q[i*m+k])
			} else {
				w[k*cols+i] = float32(q[i*m+k])
			}
		}
	}
}

func dot64(a, b []float64) float64 {
	sum := 0.0
	for i := range a {
		sum += float64(a[i] * b[i])
	}
	return sum
}
