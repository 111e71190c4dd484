package nn

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// transformerNetworks returns networks with the layers of pretrained transformers.
func transformerNetworks() map[string]checkedNetwork {
	text := func(steps int) Input { in := classInput(3, steps); in.Features[0].Tokens = 7; return in }
	return map[string]checkedNetwork{
		"encoder": {classSpec(2, layers(l("embedding", "dim", 4, "tokens", 9, "name", "words"), l("token_types", "dim", 4, "from", from("input"), "name", "types"),
			l("add", "from", from("words", "types")), l("positions", "size", 9, "offset", 2, "name", "x"),
			l("dense", "units", 4, "name", "q"), l("dense", "units", 4, "from", from("x"), "name", "k"),
			l("dot_product_attention", "heads", 2, "dropout", 0.3, "from", from("q", "k", "x")), l("gelu_tanh"), l("sequence_pool"), l("l2_norm"), l("identity"),
			l("dense", "units", 3))), text(5)},
		"lora_dropout": {classSpec(2, layers(l("dense", "units", 4), l("dense", "units", 5, "lora_rank", 2, "lora_dropout", 0.3), l("flatten"), l("dense", "units", 3))), classInput(3, 5, 2)},
		"class_token":  {classSpec(2, layers(l("dense", "units", 4), l("class_token"), l("tanh"), l("flatten"), l("dense", "units", 3))), classInput(3, 5, 2)},
		"decoder": {classSpec(2, layers(l("embedding", "dim", 3), l("rms_norm"), l("dense", "units", 16, "lora_rank", 2, "lora_alpha", 3),
			l("dot_product_attention", "heads", 2, "kv_heads", 1, "causal", true, "rope_theta", 50, "rope_divisors", []any{1, 2}),
			l("sequence_pool"), l("dense", "units", 3))), text(layer.QueryBlock + 2)},
		"partial_rope": {classSpec(2, layers(l("embedding", "dim", 21), l("dot_product_attention", "causal", true, "rope_theta", 50, "rope_width", 4, "rope_scale", 1.3),
			l("sequence_pool"), l("dense", "units", 3))), text(5)},
		"delta_rule": {classSpec(2, layers(l("embedding", "dim", 20), l("causal_conv", "kernel", 3, "name", "x"), l("dense", "units", 4, "name", "a"),
			l("dense", "units", 4, "from", from("x"), "name", "b"), l("gated_delta_rule", "heads", 4, "key_heads", 2, "key_width", 3, "from", from("x", "a", "b")),
			l("sequence_pool"), l("dense", "units", 3))), text(2*64 + 3)}, // three chunks
		"softcap": {classSpec(2, layers(l("dense", "units", 4, "softcap", 0.5), l("tanh"), l("dense", "units", 3, "softcap", 0.7))), classInput(3, 5)},
		"relative_bias": {classSpec(2, layers(l("embedding", "dim", 4), l("layer_norm", "bias", false, "name", "x"), l("dense", "units", 2, "name", "kv"),
			l("relative_bias", "heads", 2, "buckets", 8, "max_distance", 20, "name", "bias"),
			l("dot_product_attention", "heads", 2, "kv_heads", 1, "from", from("x", "kv", "kv", "bias"), "name", "y"),
			l("dot_product_attention", "heads", 2, "window", 9, "from", from("y", "x", "y", "bias")), l("sequence_pool"), l("dense", "units", 3))), text(layer.QueryBlock + 2)},
		"patch_positions": {classSpec(2, layers(l("conv2d", "filters", 2, "kernel", 1, "name", "map"), l("reshape", "shape", []any{2, 8}), l("transpose"), l("class_token", "name", "x"),
			l("patch_positions", "grid", 3, "from", from("map"), "name", "at"), l("add", "from", from("x", "at")), l("tanh"), l("flatten"), l("dense", "units", 3))), classInput(3, 1, 2, 4)},
		"windows": {classSpec(2, layers(l("embedding", "dim", 6), l("rms_norm", "zero_centered", true),
			l("dot_product_attention", "causal", true, "window", 7, "rope_theta", 50, "scale", 1.5), l("dense", "units", 3),
			l("dot_product_attention", "window", 4), l("sequence_pool"), l("dense", "units", 3))), text(layer.QueryBlock + 9)},
	}
}

func (l *layer64) transformer(layer any) {
	switch f := layer.(type) {
	case tokenTypes:
		addRows(l.y, l.p[0][:f.dim])
	case relativeBias:
		for i := range l.y {
			l.y[i] = l.p[0][int(f.buckets[i/f.heads%len(f.buckets)])*f.heads+i%f.heads]
		}
	case rmsNorm:
		for i, v := range l.x[0] {
			row := l.x[0][i-i%f.cols:][:f.cols]
			scale := 1.0
			if len(l.p) > 0 {
				scale = l.p[0][i%f.cols]
			}
			if f.centered {
				scale++
			}
			l.y[i] = v / math.Sqrt(dot64(row, row)/float64(f.cols)+float64(f.epsilon)) * scale
		}
	case lora:
		h := make([]float64, len(l.y)/f.base.out*f.rank)
		x := append([]float64(nil), l.x[0]...)
		for i, kept := range l.draws(f.drop.size, func(p *Pass, lane int, to []float32) { p.Engine().DropoutMask(to, f.drop.keep, p.Stream(lane), 0) }) {
			x[i] *= kept
		}
		l.dense(h, x, l.p[2], f.base.in, f.rank)
		for i := range h {
			h[i] *= float64(f.scale)
		}
		l.dense(l.y, h, l.p[3], f.rank, f.base.out)
		l.dense(l.y, l.x[0], l.p[0], f.base.in, f.base.out)
		addRows(l.y, l.p[1])
	case sdpa:
		l.sdpa(f)
	}
}

// sdpa supports dropout only without groups and within one block of queries.
func (l *layer64) sdpa(f sdpa) {
	t, s, w := f.steps, f.keys, f.width
	mask := l.draws(f.heads*t*s, func(p *Pass, lane int, to []float32) { p.Engine().DropoutMask(to, f.keep, p.Stream(lane), 0) })
	head := func(part, record, step, h int) []float64 {
		input, stride, column := f.operand(part)
		x := append([]float64(nil), l.x[input][(record*[]int{t, s, s}[part]+step)*stride+column+h*w:][:w]...)
		for i, n := 0, len(f.rope.frequencies); i < n && part < 2; i++ {
			sin, cos := math.Sincos(float64(step) * float64(f.rope.frequencies[i]))
			x[i], x[n+i] = (x[i]*cos-x[n+i]*sin)*f.rope.scale, (x[n+i]*cos+x[i]*sin)*f.rope.scale
		}
		return x
	}
	for r := range l.b.Len() {
		for h := range f.heads {
			var keys, values [][]float64
			for j := range s {
				keys, values = append(keys, head(1, r, j, h/f.group())), append(values, head(2, r, j, h/f.group()))
			}
			for i := range t {
				var scores []float64
				for j, q := 0, head(0, r, i, h); j < s && (j <= i || !f.causal); j++ {
					scores = append(scores, dot64(q, keys[j])*cmp.Or(float64(f.factor), 1/math.Sqrt(float64(w))))
					if f.masks > 0 {
						scores[j] += l.x[len(l.x)-1][((r*f.masks+h%f.masks)*f.maskRows+i%f.maskRows)*s+j]
					} else if len(l.x) > 3 {
						scores[j] += l.x[3][((r*t+max(i-j, j-i))*2+min(max(j-i, 0), 1))*f.heads+h]
					}
					if f.window > 0 && max(i-j, j-i) >= f.window {
						scores[j] = math.Inf(-1)
					}
				}
				if math.IsInf(slices.Max(scores), -1) {
					continue
				}
				lse := logSumExp(scores)
				for j, score := range scores {
					weight := math.Exp(score-lse) * mask[((r*f.heads+h)*t+i)*s+j]
					for k, v := range values[j] {
						l.y[(r*t+i)*f.dim()+h*w+k] += weight * v
					}
				}
			}
		}
	}
}
