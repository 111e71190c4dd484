package dataset

import "testing"

func TestBaselineWritesMillionsInFull(t *testing.T) {
	for v, want := range map[float64]string{0.3333333: "0.333333", 177.8712: "177.871", 207480.2: "207480", 999999.7: "1000000", -1364603.4: "-1364603"} {
		if got := sixDigits(v); got != want {
			t.Errorf("%v: got %s, want %s", v, got, want)
		}
	}
}
