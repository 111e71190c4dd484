package cell

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// quantities reads fields as a column in the unit that they show.
func quantities(fields ...string) (unit string, values []string) {
	var u Units
	for _, f := range fields {
		u.See(f)
	}
	n := Numbers{Unit: u.Unit(), Fixed: true}
	for _, f := range fields {
		if v, err := n.Read(f); err != nil {
			values = append(values, "?")
		} else {
			values = append(values, fmt.Sprint(v))
		}
	}
	return u.Unit(), values
}

func TestQuantities(t *testing.T) {
	for fields, want := range map[string]string{
		"18:53|08:05|24:00|0:00":                         "h:mm: 67980 29100 86400 0",
		"6:53 PM|6:53\u202fpm|12:05 AM|12 p.m.|13:00 PM": "h:mm: 67980 67980 300 43200 ?",
		"18:53|18:53:10|18:53 Uhr|18:61":                 "h:mm: 67980 67990 67980 ?",
		"0:16:35|100:00:01.5|-0:00:30":                   "h:mm: 995 360001.5 -30",
		"4:13|59:30|1:02:15":                             "m:ss: 253 3570 3735",
		"1:23.456|1:24":                                  "m:ss: 83.456 84",
		"1h 20m|45m|2h|1h20|2 hours and 5 minutes":       "s: 4800 2700 7200 4800 7500",
		"PT5M|PT1H0.5S|P1DT2H|P|PT":                      "s: 300 3600.5 93600 ? ?",
		"1y 6m|1y 6mo|1y 1d 6m":                          "s: 4.73364e+07 4.73364e+07 3.164436e+07",
		"90 min|5 minutes|1 Min.":                        "min: 90 5 1",
		"3 days|2 weeks|1.5 h":                           "s: 259200 1.2096e+06 5400",
		"3 days|0 days 00:51:02":                         ": 259200 3062",
		"407 kg|1,250.5\u00a0KG|-3kgs|12|900 lb|5 €":     "kg: 407 1250.5 -3 12 ? ?",
		"1 Season|2 Seasons":                             "Season: 1 2",
		"5 m|7m|3 min|4 km":                              "min: 5 7 3 ?",
		"5 m|7m|4 km":                                    "m: 5 7 ?",
		"5 mW|6 mW|7 MW":                                 "mW: 5 6 ?",
		"20 °C|−4°C|68 °F":                               "°C: 20 -4 ?",
		"55 km/h|70 km/h":                                "km/h: 55 70",
		"80 m²|9.5 m²":                                   "m²: 80 9.5",
		"1st|2nd|3rd|4th":                                ": ? ? ? ?",
		"5|6|7 kg":                                       ": 5 6 ?",
		"20m 1h|5 for the price of 4|1-2 kg":             ": ? ? ?",
	} {
		unit, values := quantities(strings.Split(fields, "|")...)
		if got := unit + ": " + strings.Join(values, " "); got != want {
			t.Errorf("%s: %s, want %s", fields, got, want)
		}
	}
}

// A time is the same number of seconds however Go, or ISO 8601, writes it.
func TestRandomTimes(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 2000 {
		s := 60 + random.IntN(86340)
		d := time.Duration(s) * time.Second
		at := time.Time{}.Add(d)
		fields := []string{d.String(), at.Format(time.TimeOnly), at.Format("3:04:05 PM"), fmt.Sprintf("PT%dH%dM%dS", s/3600, s/60%60, s%60), fmt.Sprintf("%d min %d s", s/60, s%60)}
		if _, values := quantities(fields...); strings.Join(values, " ") != strings.TrimSpace(strings.Repeat(fmt.Sprint(s, " "), len(fields))) {
			t.Fatalf("%q are read as %v, want %d", fields, values, s)
		}
	}
}

// A unit changes no number, and a column never takes another.
func TestRandomUnits(t *testing.T) {
	random, units := rand.New(rand.NewPCG(5, 6)), []string{"kg", "lb", "m", "km", "km/h", "°C", "°F", "MB", "Mb", "sq ft", "min", "k", "M"}
	for range 2000 {
		number := fmt.Sprint(math.Round(random.NormFloat64()*1e5) / 100)
		own, other := units[random.IntN(len(units))], units[random.IntN(len(units))]
		n := Numbers{Unit: own, Fixed: true}
		v, err := n.Read(number + []string{"", " ", "\u00a0"}[random.IntN(3)] + other)
		if own == other && (err != nil || fmt.Sprint(v) != number) || own != other && own+other != "minm" && err != ErrUnit {
			t.Fatalf("%s %s in a column of %s: %v, %v", number, other, own, v, err)
		}
	}
}

func FuzzQuantities(f *testing.F) {
	f.Add("1h 20m", "6:53 PM")
	f.Add("1.234,5 kg", "PT5M")
	f.Fuzz(func(t *testing.T, a, b string) {
		unit, values := quantities(a, b)
		if unit != "" && !(&Numbers{Unit: unit}).InUnit(a) && !(&Numbers{Unit: unit}).InUnit(b) {
			t.Errorf("the unit %q fits neither %q nor %q, which are read as %v", unit, a, b, values)
		}
	})
}
