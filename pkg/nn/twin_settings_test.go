package nn

import (
	"reflect"
	"strings"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// These types hold the settings that the twin reads of the layers and losses with the same names.
type (
	activation struct {
		act   tensor.Act
		slope float32
	}
	composition struct{ program *autodiff.Program }
	softmax     struct{ composition }
	l2Norm      struct{ composition }
	add         struct{}
	dense       struct {
		in, out int
		bias    bool
		softcap float32
	}
	conv          struct{ c tensor.Conv }
	conv1d        conv
	convTranspose struct{ c tensor.Conv }
	pool          struct {
		c   tensor.Pool
		max bool
	}
	sequencePool struct {
		kind string
		dim  int
	}
	dropout struct {
		keep       float32
		size, each int
	}
	gaussianNoise struct {
		deviation float32
		size      int
	}
	sample struct {
		n    int
		beta float32
	}
	batchNorm struct {
		channels, plane int
		epsilon         float32
		perLane         bool
	}
	layerNorm struct {
		cols    int
		epsilon float32
	}
	rmsNorm struct {
		cols     int
		epsilon  float32
		centered bool
	}
	groupNorm struct {
		channels, groups, plane int
		epsilon                 float32
	}
	sdpa struct {
		heads, kvHeads, width, steps  int
		window, keys, masks, maskRows int
		causal, fused                 bool
		keep, factor                  float32
		rope                          struct {
			frequencies []float32
			scale       float64
		}
	}
	relativeBias struct {
		heads   int
		buckets []int32
	}
	lora struct {
		base  dense
		rank  int
		scale float32
		drop  dropout
	}
	embedding         struct{ dim, each, column, columns int }
	tokenTypes        struct{ embedding }
	computedEmbedding struct{ embedding }
	toNumbers         struct{}
	piecewise         struct {
		n, bins, dim int
		low, scale   float32
	}
	ensembleHead struct{ members, in, out int }
	attention    struct {
		steps, dim, heads int
		causal            bool
	}
	recurrent struct {
		gates, in, hidden, dirs int
		last                    bool
	}
	positions struct {
		steps, dim, offset int
		fixed              []float32
	}
	crossEntropy struct {
		rows, ignore int
		smoothing    float32
		weights      []float32
	}
	composedLoss struct {
		program *autodiff.Program
		y       int
		class   bool
	}
	raw struct {
		program *autodiff.Program
		y       int
	}
	multinomial struct{ length int }
	divergence  struct{}
	pinball     struct{ levels []float64 }
	ctc         struct {
		steps, classes, length int
		blank                  int32
	}
)

// settings returns those of a layer or a loss, in the type above that has its name.
func settings(of any) any {
	if of == nil {
		return nil
	}
	from := reflect.New(reflect.TypeOf(of)).Elem()
	from.Set(reflect.ValueOf(of))
	if inner, ok := map[string]string{"adapter": "inner", "maskedAttention": "Attention"}[from.Type().Name()]; ok {
		return settings(open(from.FieldByName(inner)).Interface())
	}
	for _, s := range []any{activation{}, composition{}, softmax{}, add{}, dense{}, conv{}, conv1d{}, convTranspose{}, pool{}, sequencePool{}, dropout{},
		gaussianNoise{}, sample{}, batchNorm{}, layerNorm{}, rmsNorm{}, l2Norm{}, groupNorm{}, sdpa{}, relativeBias{}, lora{}, embedding{}, tokenTypes{}, piecewise{},
		computedEmbedding{}, toNumbers{}, causalConv{}, deltaRule{}, ensembleHead{}, attention{}, recurrent{}, positions{}, crossEntropy{}, composedLoss{}, raw{}, divergence{}, pinball{}, ctc{}, multinomial{}} {
		if to := reflect.New(reflect.TypeOf(s)).Elem(); strings.EqualFold(to.Type().Name(), from.Type().Name()) {
			copyFields(to, from)
			return to.Interface()
		}
	}
	panic("no twin of " + from.Type().Name())
}

func open(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}

// copyFields copies the fields that to has, exported or not. It panics if from lacks one.
func copyFields(to, from reflect.Value) {
	if to.Kind() != reflect.Struct {
		open(to).Set(open(from).Convert(to.Type()))
		return
	}
	for i := range to.NumField() {
		name := to.Type().Field(i).Name
		f := from.FieldByName(name)
		if !f.IsValid() {
			f = from.FieldByName(strings.ToUpper(name[:1]) + name[1:])
		}
		copyFields(to.Field(i), f)
	}
}

// operand returns where queries, keys or values are: in which input, and where in its rows.
func (f sdpa) operand(i int) (input, stride, column int) {
	widths := []int{f.dim(), f.kvHeads * f.width, f.kvHeads * f.width}
	if f.fused {
		return 0, widths[0] + 2*widths[1], []int{0, widths[0], widths[0] + widths[1]}[i]
	}
	return i, widths[i], 0
}

func (f sdpa) dim() int   { return f.heads * f.width }
func (f sdpa) group() int { return f.heads / f.kvHeads }

func dot64(a, b []float64) (sum float64) {
	for i, v := range a {
		sum += v * b[i]
	}
	return sum
}
