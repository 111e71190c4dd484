package cell

import (
	"math"
	"math/rand/v2"
	"testing"
)

// checkDecimal compares a packed field with the field, and reports whether it can be packed.
func checkDecimal(t *testing.T, field string) bool {
	want := ParsePlain(field)
	if want.ok && DecodePlain(string(want.Append(nil))) != want {
		t.Errorf("%q changes when it is stored", field)
	}
	d := ParseDecimal(field)
	if d == 0 {
		return false
	}
	if got := (Plain{d.Value(), d.form(), true}); d.String() != field || got != want || math.Signbit(got.value) != math.Signbit(want.value) {
		t.Errorf("%q is packed as %q, %v; want %v", field, d, got, want)
	}
	var packed, text Numbers
	packed.SeeDecimal(d)
	if text.See(field); packed != text {
		t.Errorf("%q is seen as %v; want %v", field, packed, text)
	}
	return true
}

func TestDecimalKeepsTextAndValue(t *testing.T) {
	for field, packed := range map[string]bool{"0": true, "-0": true, "-0.00": true, "3.527": true, "999999999999999": true, "-0.0000000000001": true,
		"": false, "-": false, "007": false, "+1": false, ".5": false, "5.": false, " 1": false, "1e3": false, "1234567890123456": false} {
		if checkDecimal(t, field) != packed {
			t.Errorf("%q: packed is %v", field, !packed)
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		field := make([]byte, r.IntN(18))
		for i := range field {
			field[i] = "00123456789.-"[r.IntN(13)]
		}
		checkDecimal(t, string(field))
	}
}

func FuzzDecimal(f *testing.F) {
	f.Add("-12.50")
	f.Fuzz(func(t *testing.T, field string) { checkDecimal(t, field) })
}
