package cell

import (
	"encoding/json"
	"math"
	"slices"
	"testing"
)

// A JSON list of numbers is read as package json reads it, and no field upsets the test of a guess.
func FuzzGuesses(f *testing.F) {
	for _, field := range []string{"[1, -2.5e3]", "[]", "[1,]", "[null]", "Br01", "K 29.", "24-Jan", "janv.-24 13:45", "2024 13"} {
		f.Add(field)
	}
	f.Fuzz(func(t *testing.T, field string) {
		var want []float64
		got, ok := AppendVector(nil, field)
		if ok && json.Unmarshal([]byte(field), &want) == nil && !slices.EqualFunc(got, want, func(a, b float64) bool { return a == b || math.IsNaN(a) }) {
			t.Fatalf("%q is %v, want %v", field, got, want)
		}
		var lookalike Lookalike
		var parts Parts
		lookalike.See(field)
		lookalike.Warning()
		parts.See(field)
		part, _ := parts.Settle(0, "13")
		_, _ = (&Times{Part: part}).Read(field) // it may be no time
		new(Amounts).See(field)
		new(Vectors).See(field)
	})
}
