package pretrained

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// ropeSection returns the rotary embedding settings that apply to all layers. They are in the section rope_parameters,
// or in rope_scaling for configurations from before transformers 5.
func (b *builder) ropeSection() values {
	if r := b.section("rope_scaling"); len(r.config) > 0 {
		return r
	}
	return b.section("rope_parameters")
}

// maxScaledWidth is the maximum width of an attention head with scaled rotary frequencies. The width is limited because
// every layer stores a list with one divisor per frequency.
const maxScaledWidth = 1 << 12

// rope returns the rotary embedding settings for an attention layer whose heads have the given width. r is the section
// of the configuration that describes the rotary embeddings. theta is the base to use if r has no rope_theta.
// b.MaxLength must already be set.
func (b *builder) rope(r values, theta float64, width int) fields {
	b.only("partial_rotary_factor", 1)
	r.only("partial_rotary_factor", 1)
	return b.scaledRope(r, theta, width)
}

// scaledRope returns an attention layer's settings for rotary embeddings, as [builder.rope] does. However, its width is
// the number of rotated elements per head, which may be less than the width of the head.
func (b *builder) scaledRope(r values, theta float64, width int) fields {
	theta, factor := r.number("rope_theta", theta), r.number("factor", 1)
	f := fields{"rope_theta": theta}
	// RoPE scaling replaces each frequency by a weighted mean of the original frequency and the frequency divided by
	// factor. unchanged(i) is the weight of the original in that mean, for the i-th frequency.
	var unchanged func(i float64) float64
	switch kind := r.text("rope_type", r.text("type", "default")); {
	case kind == "default":
		return f
	case kind != "linear" && kind != "llama3" && kind != "yarn" || theta < 1 || theta == 1 && kind == "yarn":
		b.fail("rope_type: %s with rope_theta %v is not implemented; lockstep supports default, linear, llama3 and yarn", kind, theta)
		return f
	case width > maxScaledWidth:
		b.fail("an attention head has the width %d; expected at most %d", width, maxScaledWidth)
		return f
	case kind == "linear":
		unchanged = func(float64) float64 { return 0 }
	case kind == "llama3":
		unchanged = llama3Ramp(r, theta, width)
	default:
		const key = "original_max_position_embeddings"
		context := float64(b.sizeOr(key, r.sizeOr(key, b.MaxLength)))
		factor, unchanged = r.number("factor", float64(b.MaxLength)/context), yarnRamp(r, theta, context, width)
		both := yarnAttentionFactor(r, factor) // The factor applies to both queries and keys, so it is squared.
		f["scale"] = both * both / math.Sqrt(float64(width))
	}
	if factor <= 0 {
		b.fail("the factor of rotary embeddings is %v; expected a positive number", factor)
	}
	divisors := make([]any, width/2)
	for i := range divisors {
		kept := min(max(unchanged(float64(i)), 0), 1)
		divisors[i] = 1 / ((1-kept)/factor + kept)
	}
	f["rope_divisors"] = divisors
	return f
}

// llama3Ramp implements Llama 3's RoPE scaling. The returned function gives the weight with which the i-th frequency
// stays unscaled. Only frequencies that complete fewer than high_freq_factor rotations within the original context
// length are scaled down.
func llama3Ramp(r values, theta float64, width int) func(i float64) float64 {
	low, high, context := r.number("low_freq_factor", 1), r.number("high_freq_factor", 4), r.number("original_max_position_embeddings", 8192)
	return func(i float64) float64 {
		turns := context * detmath.Exp(-detmath.Log(theta)*(2*i)/float64(width)) / (2 * math.Pi)
		return (turns - low) / (high - low)
	}
}

// yarnRamp implements the frequency ramp of YaRN. The returned function gives the weight with which the i-th frequency
// stays unscaled. The weight is 1 at the frequency that completes beta_fast rotations within the original context
// length. It falls linearly to 0 at the frequency that completes beta_slow rotations.
func yarnRamp(r values, theta, context float64, width int) func(i float64) float64 {
	index := func(key string, def float64) float64 {
		turns := cmp.Or(r.number(key, def), def)
		if turns < 0 {
			r.fail("%s is %v; expected a positive number", key, turns)
		}
		return float64(width) * detmath.Log(context/(turns*2*math.Pi)) / (2 * detmath.Log(theta))
	}
	low, high := index("beta_fast", 32), index("beta_slow", 1)
	if r.flag("truncate", true) {
		low, high = math.Floor(low), math.Ceil(high)
	}
	low, high = max(low, 0), min(high, float64(width-1))
	return func(i float64) float64 { return 1 - (i-low)/cmp.Or(high-low, 0.001) }
}

// yarnAttentionFactor returns the number by which YaRN multiplies the rotated queries and keys.
func yarnAttentionFactor(r values, factor float64) float64 {
	growth := func(weight float64) float64 { return float64(0.1*weight*detmath.Log(max(factor, 1))) + 1 }
	def := growth(1)
	if above, below := r.number("mscale", 0), r.number("mscale_all_dim", 0); above != 0 && below != 0 {
		def = growth(above) / growth(below)
	}
	x := r.number("attention_factor", def)
	if x <= 0 {
		r.fail("attention_factor is %v; expected a positive number", x)
	}
	return x
}
