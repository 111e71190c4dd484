package dataset

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestRulesOfSpellings(t *testing.T) {
	coerced := object{"coerce": "Unit Price", "missing": "mean"}
	dates := with(coerced, object{"columns": object{"Unit Price": "date"}})
	for _, c := range []struct {
		changes                 object
		train, new, second, now string
	}{
		{coerced, "$10|$20", "$(12.50)|$-|($3)", "[15]|[15]|[-3]", "[-12.5]|[0]|[-3]"},
		{coerced, "10|20", " -   |-|12.-", "[15]|[15]|[-12]", "[0]|[15]|[12]"},
		{with(coerced, object{"missing_words": []any{"", "-"}}), "10|20", " -   ", "[15]", "[15]"},
		{coerced, "10 zł|20 zł", "(5) zł|zł 5", "[15]|[15]", "[-5]|[5]"},
		{nil, "10|20", "R$ 5", "the model is from lockstep 0.4", "[5]"},
		{dates, "2024-01-01|2026-01-01", "01-janv.-26|1767225600|46023", "[0]|[0]|[0.9", "[0.9|[0.9|[0.9"},
	} {
		for rules, want := range map[int]string{2: c.second, 3: c.now} {
			spec, m := trainColumn(t, with(c.changes, object{"rules": rules}), strings.Split(c.train, "|")...)
			if got, _ := readColumn(t, spec, m, "Unit Price", strings.Split(c.new, "|")...); !slices.EqualFunc(got, strings.Split(want, "|"), strings.Contains) {
				t.Errorf("%s by rules %d: %q, want %s", c.new, rules, got, want)
			}
		}
	}
}

func TestProfileNamesWhatIsAlmostNumbersOrDates(t *testing.T) {
	each := func(formats ...string) func(int) string {
		return func(i int) string { return strings.ReplaceAll(formats[i%len(formats)], "#", fmt.Sprint(10+i*7%19)) }
	}
	for _, c := range []struct {
		field      func(int) string
		kind, want string
	}{
		{each("#/01/2024", "01/#/2024"), "category", `day .*month.*"24/01/2024"`},
		{each("#-sij-24", "#-velj-24"), "category", `not read as dates, because of values such as "10-sij-24"`},
		{each("#-01-24"), "category", "not read as dates"},
		{each("$#.50", "€#.50"), "category", `not read as numbers, because of values such as "€17.50"`},
		{each("~#", "<#"), "category", "not read as numbers"},
		{each("#", "#", "-"), "number", `"-" counts as missing`},
		{each(" #.00 ", " -   "), "number", "is read as 0"},
		{each("PRO-#"), "category", ""}, {each("R#"), "category", ""}, {each("PEN#"), "category", ""}, {each("453#"), "number", ""},
	} {
		table := profileOf(t, rowsOf("x,z,y", 200, func(i int) string { return fmt.Sprint(c.field(i), ",", noise(2, i), ",", noise(3, i)) }), "y")
		if table.Columns[0].Type != c.kind || len(table.Warnings) != min(len(c.want), 1) || !matches(c.want, fmt.Sprint(table.Warnings)) {
			t.Errorf("%s is a %s with the warnings %v, want %s and %s", c.field(0), table.Columns[0].Type, table.Warnings, c.kind, c.want)
		}
	}
}

// A short history is read as the training file was.
func TestTimesOfASeries(t *testing.T) {
	quarters := func(i int) string { return fmt.Sprint(2020+i/4, ",", 1+i%4) }
	from := func(first, step int) func(int) string {
		return func(i int) string { return fmt.Sprint(first + step*i) }
	}
	for _, c := range []struct {
		columns string
		time    func(int) string
		want    string
	}{
		{"year,quarter", quarters, "2024-10-01"},
		{"a,b", quarters, "2024-10-01"},
		{"quarter,year", func(i int) string { return fmt.Sprint(1+i%4, ",", 2020+i/4) }, "2024-10-01"},
		{"a,b", func(i int) string { return fmt.Sprint(2020+(i+37)/53, ",", 1+(i+37)%53) }, "2021-01-25"},
		{"year,month", func(i int) string { return fmt.Sprint(2020+i/12, ",", 1+i%12) }, "2021-08-01"},
		{"t", from(1704067200, 3600), "2024-01-01 19:00:00"},
		{"date", from(45292, 1), "2024-01-20"},
		{"t", from(45292, 1), "45311"},
		{"day", from(25560, 1), "25579"}, // its last numbers alone could be serial dates
	} {
		rows := func(first, n int) []byte {
			return []byte(rowsOf(c.columns+",y", n, func(i int) string { return fmt.Sprint(c.time(first+i), ",", noise(1, i)) }))
		}
		root := writeFiles(t, map[string][]byte{"t.csv": rows(0, 19), "new.csv": rows(16, 3)})
		var names []any
		for name := range strings.SplitSeq(c.columns, ",") {
			names = append(names, name)
		}
		spec, m, _ := build(t, object{"format": "series", "train": "t.csv", "target": "y", "time": names, "window": 2, "horizon": []any{1, 1}}, root)
		s, err := StreamRecords(spec, filepath.Join(root, "new.csv"), m)
		var got []string
		if err == nil {
			err = s.Each(t.Context(), func(r *Record) error { got = append(got, r.Forecast.Time(0)); return nil })
		}
		if err != nil || !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s from %s: the forecast is for %v, want %s; %v", c.columns, c.time(0), got, c.want, err)
		}
	}
}

func TestNamesThatLookAlikeAreOneSeries(t *testing.T) {
	text := rowsOf("t,shop,y", 20, func(i int) string {
		return fmt.Sprint(i, ",North", []string{" ", "\u00a0"}[i/10], "side,", noise(1, i))
	})
	for rules, want := range map[int]int64{2: 16, 3: 18} {
		section := object{"format": "series", "train": "t.csv", "target": "y", "time": "t", "by": "shop", "window": 2, "rules": rules}
		if _, m, _ := build(t, section, writeFiles(t, map[string][]byte{"t.csv": []byte(text)})); m.Records != want {
			t.Errorf("rules %d give %d windows, want %d", rules, m.Records, want)
		}
	}
}
