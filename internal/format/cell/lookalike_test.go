package cell

import (
	"testing"
	"time"
)

func TestLookalike(t *testing.T) {
	for _, c := range []struct {
		layout       string
		months, days int
		want         string
	}{
		{"06/01/02", 0, 1, MayBeYearFirst}, {"06.1.2 15:04", 0, 7, MayBeYearFirst},
		{"02/01/06", 0, 1, ""}, {"01/02/06", 0, 1, ""}, {"2006/01/02", 0, 1, ""},
		{"02/01/06", 1, 0, ""}, {"01/02/06", 1, 0, ""}, {"28/01/2006", 1, 0, ""},
		{"2006.01", 1, 0, MayBeMonths}, {"2006-01", 1, 0, ""}, {"2006.02", 0, 1, ""},
	} {
		var l Lookalike
		for i := range 200 {
			l.See(time.Date(2010, time.Month(1+i*c.months), 1+i*c.days, 0, 0, 0, 0, time.UTC).Format(c.layout))
		}
		if got := l.Warning(); got != c.want {
			t.Errorf("%v: %q", c, got)
		}
	}
}
