package onnx_test

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
)

func TestEveryLayerInOnnxruntime(t *testing.T) {
	o := onnxtest.New(t)
	ours := map[string][]float32{}
	for _, n := range append(networks(), exportOnlyNetworks()...) {
		b, x := n.build(t), n.batch()
		ours[n.name] = n.predict(t, b)
		dims := append([]int{rows}, n.in.AllFeatures()[0].Shape...)
		if n.in.AllFeatures()[0].Tokens > 0 {
			o.Tokens(t, n.name, b.write(t), x.Inputs[0].I32, dims...)
		} else {
			o.Numbers(t, n.name, b.write(t), x.Inputs[0].F32, dims...)
		}
	}
	theirs := o.Run(t)
	for name, y := range ours {
		if d := onnxtest.Difference(y, theirs[name]); !(d <= onnxtest.Tolerance) {
			t.Errorf("%s: differs by %v\nours   %v\ntheirs %v", name, d, y, theirs[name])
		}
	}
}
