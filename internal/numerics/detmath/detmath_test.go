package detmath

import (
	"hash/fnv"
	"math"
	"testing"
)

// The errors promised, against package math, whose own are below one unit in the last
// place.
func TestErrors(t *testing.T) {
	for i := range 14001 {
		x := float64(i-7000) / 10
		if got, want := Exp(x), math.Exp(x); math.Abs(got-want) > 2e-15*want {
			t.Errorf("Exp(%v) = %v, want %v", x, got, want)
		}
		for _, x := range []float64{x, 1e3 * x, 1e9 * x} {
			limit := 1e-15
			if math.Abs(x) > 1e6 {
				limit = 1e-16 * math.Abs(x)
			}
			if math.Abs(Sin(x)-math.Sin(x)) > limit || math.Abs(Cos(x)-math.Cos(x)) > limit {
				t.Errorf("Sin and Cos of %v are %v and %v, want %v and %v", x, Sin(x), Cos(x), math.Sin(x), math.Cos(x))
			}
		}
		x = math.Ldexp(1+float64(i%97)/97, i%183-91)
		if got, want := Log(x), math.Log(x); math.Abs(got-want) > 1e-15*max(1, math.Abs(want)) {
			t.Errorf("Log(%v) = %v, want %v", x, got, want)
		}
		x = float64(i) / 14000
		if got, want := CosPi(x), math.Cos(math.Pi*x); math.Abs(got-want) > 1e-15 {
			t.Errorf("CosPi(%v) = %v, want %v", x, got, want)
		}
		if got, want := Power(x, i%9), math.Pow(x, float64(i%9)); math.Abs(got-want) > 2e-15*want {
			t.Errorf("Power(%v, %d) = %v, want %v", x, i%9, got, want)
		}
	}
}

func TestEnds(t *testing.T) {
	for _, x := range []float64{0, -1e300, math.Inf(-1), math.Inf(1)} {
		if got := Exp(x); got != math.Exp(x) {
			t.Errorf("Exp(%v) = %v", x, got)
		}
	}
	if !math.IsNaN(Exp(math.NaN())) || Log(1) != 0 || CosPi(0) != 1 || CosPi(0.5) != 0 || Power(0, 0) != 1 {
		t.Error("the ends are not exact")
	}
}

// The bits are the same on every machine and in every version: models depend on them.
func TestBits(t *testing.T) {
	for name, c := range map[string]struct {
		f    func(x float64) float64 // of x from 0 to 1
		want uint64
	}{
		"Exp":   {func(x float64) float64 { return Exp(float64(1400*x) - 700) }, 0x15855fb6233a40fe},
		"Log":   {func(x float64) float64 { return Log(float64(100*x) + 1e-9) }, 0x3fd3981fd853328e},
		"CosPi": {CosPi, 0xffcf268616ad38b5},
		"Sin":   {func(x float64) float64 { return Sin(float64(4e6*x) - 2e6) }, 0x915dcecb3a1298e5},
		"Cos":   {func(x float64) float64 { return Cos(20 * x) }, 0x70c4b8276bda5da0},
		"Power": {func(x float64) float64 { return Power(x, 7) }, 0xfd158f159f67ccb6},
	} {
		h := fnv.New64a()
		for i := range 10001 {
			b := math.Float64bits(c.f(float64(i) / 10000))
			for shift := 0; shift < 64; shift += 8 {
				h.Write([]byte{byte(b >> shift)})
			}
		}
		if got := h.Sum64(); got != c.want {
			t.Errorf("%s has digest %#x, want %#x", name, got, c.want)
		}
	}
}
