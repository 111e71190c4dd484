package onnx_test

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

const randomGraphs = 600

// tryImport returns the network of a graph, or nil if it is refused with the name of a node.
func (g *generator) tryImport(t *testing.T) *importer.Network {
	t.Helper()
	m, err := onnx.Read(bytes.NewReader(g.file(t)), onnx.Beside("testdata/none"))
	if err != nil {
		t.Fatalf("%s: %v", g.name, err)
	}
	n, err := importer.Import(m, nil)
	if err != nil && (!errors.Is(err, onnx.ErrFormat) || !strings.Contains(err.Error(), "node ")) {
		t.Errorf("%s: the error names no node: %v", g.name, err)
	}
	return n
}

// inputs returns records whose magnitudes range from 0.01 to 1000.
func (g *generator) inputs() (x []float32) {
	for range g.rows {
		scale := choice[float32](g, 0.01, 1, 1, 30, 30, 1000)
		x = append(x, fill(shapes.Size(g.in.AllFeatures()[0].Shape), func(int) float32 { return scale * (2*g.Float32() - 1) })...)
	}
	return x
}

// predict returns the outputs for x, and how far each moves if x changes by a few rounding errors.
func (g *generator) predict(t *testing.T, n *importer.Network, x []float32) (y, sensitivity []float32) {
	t.Helper()
	b := buildImported(t, n, "", g.rows)
	run := func(x []float32) []float32 {
		y, err := b.trainer.Predict(&nn.Batch{Inputs: []nn.Column{{F32: x}}}, g.rows)
		if err != nil {
			t.Fatalf("%s: %v", g.name, err)
		}
		return slices.Clone(y)
	}
	y = run(x)
	sensitivity = make([]float32, len(y))
	for range 4 {
		for i, v := range run(fill(len(x), func(i int) float32 { return x[i] * (1 + 4e-6*(g.Float32()-0.5)) })) {
			sensitivity[i] = max(sensitivity[i], v-y[i], y[i]-v)
		}
	}
	return y, sensitivity
}

// Random graphs agree with onnxruntime or are refused.
func TestRandomGraphsInOnnxruntime(t *testing.T) {
	o := onnxtest.New(t)
	ours, sensitivity := map[string][]float32{}, map[string][]float32{}
	graphs := map[string]*generator{}
	for seed := range uint64(randomGraphs) {
		g := randomGraph(seed)
		if n := g.tryImport(t); n != nil {
			x := g.inputs()
			graphs[g.name] = g
			ours[g.name], sensitivity[g.name] = g.predict(t, n, x)
			o.Numbers(t, g.name, g.file(t), x, append([]int{g.rows}, g.in.AllFeatures()[0].Shape...)...)
		}
	}
	for name, want := range o.Run(t) {
		got := ours[name]
		if len(got) != len(want) {
			t.Errorf("%s: %d outputs, want %d", graphs[name], len(got), len(want))
			continue
		}
		for i, v := range want {
			if limit := onnxtest.Tolerance*(1+math.Abs(float64(v))) + 4*float64(sensitivity[name][i]); !(math.Abs(float64(got[i]-v)) <= limit) {
				t.Errorf("%s: output %d is %v, want %v", graphs[name], i, got[i], v)
				break
			}
		}
	}
}

// Most random graphs are imported, as networks that run.
func TestRandomGraphsAreImported(t *testing.T) {
	tier.From(t, tier.CI)
	count := 0
	for seed := range uint64(randomGraphs) {
		g := randomGraph(seed)
		if n := g.tryImport(t); n != nil {
			g.predict(t, n, g.inputs())
			count++
		}
	}
	t.Logf("%d of %d are imported", count, randomGraphs)
	if count < randomGraphs*3/5 {
		t.Errorf("only %d of %d are imported", count, randomGraphs)
	}
}

// damage changes an operator, an edge, an attribute or a constant of the graph.
func (g *generator) damage(ops []string) {
	n, odd := choice(g, g.nodes...), choice[int64](g, 0, 1, -1, 2, -3, 5, 31, 1<<40, math.MaxInt64, math.MinInt64)
	names := []string{"", "x", choice(g, g.nodes...).GetName()}
	c := &onnx.Tensor{}
	if len(g.constants) > 0 {
		c = &g.constants[g.IntN(len(g.constants))]
		names = append(names, c.Name, c.Name)
	}
	switch kind := g.IntN(8); {
	case kind < 2:
		n.OpType, n.Attribute = choice(g, ops...), n.Attribute[:g.IntN(len(n.Attribute)+1)]
	case kind == 2:
		n.Input = append(n.Input[:g.IntN(len(n.Input)+1)], fill(g.IntN(3), func(int) string { return choice(g, names...) })...)
	case kind == 3 && len(n.Input) > 0:
		n.Input[g.IntN(len(n.Input))] = choice(g, names...)
	case kind == 4 && len(n.Attribute) > 0:
		a := choice(g, n.Attribute...)
		a.I, a.F = odd, float32(odd)
		if len(a.Ints) > 0 {
			a.Ints[g.IntN(len(a.Ints))] = odd
		}
	case kind == 5:
		c.Shape, c.F32, c.I64 = choice(g, []int{}, []int{0}, []int{1}, []int{2, 0}, []int{2, 2}, []int{3, 2, 2}), nil, nil
		if g.IntN(2) == 0 {
			c.F32 = slices.Repeat([]float32{float32(odd)}, shapes.Size(c.Shape))
		} else {
			c.I64 = append([]int64{}, slices.Repeat([]int64{odd}, shapes.Size(c.Shape))...)
		}
	case len(c.I64) > 0:
		c.I64[g.IntN(len(c.I64))] = odd
	default:
		n.Attribute = append(n.Attribute, &pb.AttributeProto{Name: choice(g, "axis", "to", "keepdims"), I: odd})
	}
}

// Invalid graphs are refused, or imported as networks that run. None causes a panic.
func TestDamagedGraphs(t *testing.T) {
	ops := append(documentedOperators(t), "Constant", "ConstantOfShape", "Range", "Expand", "Equal", "Sqrt", "Floor", "Normalizer")
	for seed := range tier.Below[uint64](tier.CI, randomGraphs/2, 3*randomGraphs) {
		g := randomGraph(seed)
		for range 1 + g.IntN(3) {
			g.damage(ops)
		}
		m, err := onnx.Read(bytes.NewReader(g.file(t)), onnx.Beside("testdata/none"))
		if err != nil {
			t.Fatalf("%s: %v", g.name, err)
		}
		if n, err := importer.Import(m, nil); err == nil {
			buildImported(t, n, "", 1)
		} else if !errors.Is(err, onnx.ErrFormat) {
			t.Errorf("%s: error %v is not ErrFormat", g.name, err)
		}
	}
}
