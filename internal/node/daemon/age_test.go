package daemon

import (
	"testing"
	"time"
)

func TestAge(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"30d": 30 * day, "0.5d": 12 * time.Hour, "90m": 90 * time.Minute, "36500d": maxAge,
		"": 0, "30": 0, "0": 0, "-1d": 0, "d": 0, "NaNd": 0, "Infd": 0, "1e300d": 0, "2 weeks": 0,
	} {
		var a age
		if err := a.Set(text); (err != nil) != (want == 0) || time.Duration(a) != want {
			t.Errorf("%q is %s, %v", text, time.Duration(a), err)
		}
		var again age
		if err := again.Set(a.String()); want != 0 && (err != nil || again != a) {
			t.Errorf("%q prints as %q", text, a.String())
		}
	}
}
