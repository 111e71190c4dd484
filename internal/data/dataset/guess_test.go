package dataset

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// dayOf writes the days from New Year on, at a distance.
func dayOf(layout string, step int) func(int) string {
	return func(i int) string { return time.Date(2024, 1, 1+i*step%360, 0, 0, 0, 0, time.UTC).Format(layout) }
}

// monthOf writes months from a January on, at a distance.
func monthOf(layout string, year, step, n int) func(int) string {
	return func(i int) string {
		return time.Date(year, time.Month(1+i%n*step), 1, 0, 0, 0, 0, time.UTC).Format(layout)
	}
}

func TestGuessesAreCheckedAgainstTheColumn(t *testing.T) {
	t.Parallel()
	of := func(format string, first, step, n int) func(int) string {
		return func(i int) string { return fmt.Sprintf(format, first+i*7%n*step) }
	}
	list := func(format string) func(int) string {
		return func(i int) string { return `"` + fmt.Sprintf(format, i%3, 3+i%40) + `"` }
	}
	orEmpty := func(field func(int) string) func(int) string {
		return func(i int) string { return map[bool]string{true: "[]", false: field(i)}[i == 100] }
	}
	for _, c := range []struct {
		name             string
		field            func(int) string
		old, kind, doubt string // old is the type by the rules of 0.5
	}{
		{"branch", of("Br%02d", 1, 1, 90), "number", "category", ""},
		{"branch", of("Nu %d", 1, 1, 120), "number", "category", "use `--set data.columns.branch=number` if they are amounts"},
		{"finding", of("K %d.2", 10, 3, 30), "number", "category", "use `--set data.columns.finding=number`"},
		{"room", of("RM %d", 100, 1, 30), "category", "category", "use `--set data.columns.room=number`"},
		{"x", of("Rs %d", 100, 37, 300), "number", "number", "use `--set data.columns.x=category` if they are codes"},
		{"x", of("Br%d.50", 1, 1, 30), "number", "number", ""},
		{"x", of("%02d min", 1, 1, 30), "number", "number", ""},
		{"price", of("kr %d", 10, 1, 30), "number", "number", ""},

		{"pay_at_hire_date", of("%d", 28000, 141, 300), "date", "number", ""},
		{"pay_at_hire_date", of("%d", 30000, 53, 300), "date", "number", "use `--set data.columns.pay_at_hire_date=date` if they are the dates 1982-02-18 to 2025-07-09"},
		{"pay_at_hire_date", of("%d", 40000, 100, 50), "date", "number", "use `--set data.columns.pay_at_hire_date=date`"},
		{"salary_at_hire_date", of("%d", 40000, 13, 300), "date", "number", "use `--set data.columns.salary_at_hire_date=date`"},
		{"turnover_at", of("%d", 200_000_000, 1_000_003, 300), "date", "number", "use `--set data.columns.turnover_at=date`"},
		{"hire_date", of("%d", 40000, 13, 300), "date", "date", ""},
		{"created_at", of("%d", 1704067200, 86400, 300), "date", "date", ""},
		{"created_at", of("%d000", 1704067200, 3600, 300), "date", "date", ""},

		{"x", dayOf("2-Jan", 1), "date", "ignore", "lack a year"},
		{"x", dayOf("02-Jan", 8), "date", "category", "use `--set data.columns.x=date` if 24 is the year"},
		{"x", dayOf("Jan-02", 1), "date", "ignore", "lack a year"},
		{"x", dayOf("Jan-02 15:04", 8), "date", "category", "lack a year"},
		{"x", dayOf("Jan-02", 8), "date", "date", "use `--set data.columns.x=category` if it is the day"},
		{"x", monthOf("06-Jan", 2019, 1, 60), "date", "date", ""},
		{"x", monthOf("Jan-06", 2015, 3, 40), "date", "date", ""},
		{"x", monthOf("Jan-06", 2001, 1, 290), "date", "date", ""},
		{"x", monthOf("Jan-06", 1995, 5, 60), "date", "date", ""},

		{"x", list("[%d.5, -%de-3]"), "list", "vector", ""},
		{"x", list("[%d, %d, 0]"), "list", "vector", ""},
		{"x", list("[%d, %d]"), "list", "vector", "use `--set data.columns.x=list` if they are sets of tags"},
		{"x", list("[%d%d]"), "list", "list", "use `--set data.columns.x=vector`"},
		{"x", list("['%d', '%d']"), "list", "list", ""},
		{"x", func(i int) string { return `"[1.5` + strings.Repeat(", 2", i%3) + `]"` }, "list", "list", `the column is not read as vectors, because record 2 has "[1.5, 2]" after lists of 1 number`},
		{"x", orEmpty(list("[%d.5, %d]")), "list", "vector", ""},
		{"x", orEmpty(list("[%d, %d]")), "list", "list", "use `--set data.columns.x=vector`"},

		{"price", of("R%d", 100, 3, 120), "category", "category", "If they are codes, confirm that with `--set data.columns.price=category`"},
		{"x", of("R%d", 100, 3, 120), "category", "category", "are read as codes"},
		{"route", of("S%d", 100, 3, 120), "category", "category", ""},
		{"x", of("21-01-%d", 10, 1, 18), "category", "category", "use `--set data.columns.x=category` if they are not dates"},
	} {
		root := writeFiles(t, map[string][]byte{"t.csv": []byte(rowsOf(c.name+",y", 300, func(i int) string { return fmt.Sprint(c.field(i), ",", noise(1, i)) }))})
		read := func(changes object) (kind, warnings string) {
			table, err := Profile(t.Context(), decodeSpec(t, with(object{"format": "table", "train": "t.csv"}, changes)), root)
			if err != nil {
				t.Fatal(err)
			}
			for _, w := range table.Warnings {
				warnings += w.Message
			}
			return table.Columns[0].Type, warnings
		}
		kind, warnings := read(nil)
		if old, _ := read(object{"rules": 3}); kind != c.kind || old != c.old || !strings.Contains(warnings, c.doubt) || c.doubt == "" && warnings != "" {
			t.Errorf("%s like %s is a %s, and was a %s; the warnings are %q", c.name, c.field(1), kind, old, warnings)
		}
		if _, setting, ok := strings.Cut(c.doubt, ": "); ok {
			other := strings.Fields(setting)[0]
			if kind, warnings := read(object{"columns": object{c.name: other}}); kind != other || strings.Contains(warnings, "--set data.columns") {
				t.Errorf("%s like %s, set to %s, is a %s with the warnings %q", c.name, c.field(1), other, kind, warnings)
			}
		}
	}
}

func TestDeclaredDatesThatLackAYearAreNamed(t *testing.T) {
	text := rowsOf("x,y", 100, func(i int) string { return fmt.Sprint(dayOf("2-Jan", 1)(i), ",", noise(1, i)) })
	wantWarnings(t, tableSection(object{"columns": object{"x": "date"}}), writeTree(t, map[string]string{"t.csv": text}), "look like days that lack a year")
}

func TestASplitByDaysThatLackAYearIsNamed(t *testing.T) {
	text := rowsOf("day,x,y", 100, func(i int) string { return fmt.Sprint(dayOf("2-Jan", 1)(i), ",", noise(2, i), ",", noise(1, i)) })
	section := tableSection(object{"columns": object{"day": "ignore"}, "test": object{"fraction": 0.2, "time": "day"}})
	_, seen, err := Inspect(t.Context(), decodeSpec(t, section), writeTree(t, map[string]string{"t.csv": text}))
	if err != nil || !strings.Contains(fmt.Sprint(seen.Warnings), "look like days that lack a year") {
		t.Errorf("got %v, %v", seen, err)
	}
}

func TestAColumnThatCoerceWouldEmptyIsNamed(t *testing.T) {
	root := writeTree(t, map[string]string{"t.csv": rowsOf("x,y", 100, func(i int) string { return fmt.Sprint("21-01-", 10+i%18, ",", noise(1, i)) })})
	for _, kind := range []string{"number", "date"} {
		section := tableSection(object{"columns": object{"x": kind}, "coerce": []any{"x"}, "missing": "mean", "missing_indicator": true})
		wantWarnings(t, section, root, "has no "+kind+" in any training row")
		table, err := Profile(t.Context(), decodeSpec(t, tableSection(object{"columns": object{"x": kind}})), root)
		if err != nil || !strings.Contains(fmt.Sprint(table.Warnings), "or give the column another type") {
			t.Errorf("as a %s: %v, %v", kind, table, err)
		}
	}
}

// forecastTimes trains on all rows of a series, and returns the times of the forecast from its last three, or the error.
func forecastTimes(t *testing.T, columns string, n int, at func(int) string, changes object) (times, warnings string) {
	t.Helper()
	rows := func(first int) []byte {
		return []byte(rowsOf(columns+",y", n-first, func(i int) string { return fmt.Sprint(at(first+i), ",", noise(1, i)) }))
	}
	root := writeFiles(t, map[string][]byte{"t.csv": rows(0), "new.csv": rows(n - 3)})
	var names []any
	for name := range strings.SplitSeq(columns, ",") {
		names = append(names, name)
	}
	spec := decodeSpec(t, with(object{"format": "series", "train": "t.csv", "target": "y", "time": names, "window": 2, "horizon": []any{1, 2}, "missing": "last"}, changes))
	all, seen, err := Inspect(t.Context(), spec, root)
	if err != nil {
		return err.Error(), ""
	}
	s, err := StreamRecords(spec, filepath.Join(root, "new.csv"), all.Train)
	if err == nil {
		err = s.Each(t.Context(), func(r *Record) error { times += r.Forecast.Time(0) + " " + r.Forecast.Time(1); return nil })
	}
	if err != nil {
		t.Fatal(err)
	}
	return times, fmt.Sprint(seen.Warnings)
}

func TestGuessesAboutTheTimesOfASeries(t *testing.T) {
	t.Parallel()
	parts := func(first, n int) func(int) string {
		return func(i int) string { return fmt.Sprint(2020+i/n, ",", first+i%n) }
	}
	for _, c := range []struct {
		columns     string
		rows        int
		at          func(int) string
		changes     object
		want, doubt string
	}{
		{"year,period", 65, parts(1, 13), nil, "2025-01-01 2025-01-29", "13 equal parts of the year; use `--set data.per_year=N`"},
		{"year,period", 64, parts(1, 13), object{"per_year": 13}, "2024-12-02 2025-01-01", ""},
		{"year,period", 65, parts(1, 13), object{"per_year": 52}, "2024-04-01 2024-04-08", ""},
		{"year,period", 65, parts(1, 13), object{"rules": 3}, "2024-04-01 2024-04-08", ""},
		{"year,period", 65, parts(1, 13), object{"per_year": 6}, `"2020 7" is not a time`, ""},
		{"year,period", 65, parts(1, 13), object{"period": "year"}, "2025-01-01 2026-01-01", "13 equal parts"},
		{"year,week", 65, parts(1, 13), nil, "2024-04-01 2024-04-08", ""},
		{"year,half", 20, parts(1, 2), nil, "2030-01-01 2030-07-01", "2 equal parts"},
		{"a,b", 25, parts(5, 5), nil, "2024-10-01 2024-11-01", "is read as months; use `--set data.per_year=N`"},
		{"a,b", 26, parts(1, 12), nil, "2022-03-01 2022-04-01", ""},
		{"day", 60, dayOf("2-Jan", 1), nil, "lack a year, and are not read as dates; write them like 2025-01-24; use `--set data.per_year=12`", ""},
		{"day", 20, monthOf("06-Jan", 2004, 12, 20), nil, "use `--set data.per_year=12`", ""},
		{"day", 20, monthOf("06-Jan", 2004, 12, 20), object{"per_year": 12}, "2024-01-01 2025-01-01", ""},
		{"day", 60, monthOf("06-Jan", 2019, 1, 60), nil, "2024-01-01 2024-02-01", ""},
		{"day", 60, monthOf("06-Jan", 2019, 1, 60), object{"period": "quarter"}, "2024-01-01 2024-04-01", ""},
	} {
		if c.changes["period"] != nil { // three rows are too short a history
			c.changes = with(c.changes, object{"window": 1})
		}
		got, warnings := forecastTimes(t, c.columns, c.rows, c.at, c.changes)
		if !strings.Contains(got, c.want) || !strings.Contains(warnings, c.doubt) || c.doubt == "" && strings.Contains(warnings, "year;") {
			t.Errorf("%s like %s with %v: got %s with the warnings %s\nwant %s and %s", c.columns, c.at(1), c.changes, got, warnings, c.want, c.doubt)
		}
	}
}

func TestSumsWithAnIDOrADateOfTheirOwnAreRecords(t *testing.T) {
	t.Parallel()
	statement := func(key func(row int, isSum bool) string) string {
		cents := 0
		return rowsOf("key,kind,merchant,amount", 100, func(i int) string {
			kind, amount := "purchase,food", 2000+37*noise(1, i)
			if cents += amount; i%5 == 4 {
				kind, amount, cents = "repayment,", cents-amount, 0
			}
			return fmt.Sprintf("%s,%s,%.2f", key(i, i%5 == 4), kind, float64(amount)/100)
		})
	}
	dated := func(i int, _ bool) string { return dayOf("2 Jan 2006", 1)(i) }
	for name, c := range map[string]struct {
		key     func(int, bool) string
		changes object
		rows    int64
		setting string
	}{
		"dates":           {dated, nil, 100, "data.totals=drop"},
		"ids":             {func(i int, _ bool) string { return fmt.Sprint(1000 + i) }, nil, 100, "data.totals=drop"},
		"ids of letters":  {func(i int, _ bool) string { return fmt.Sprint("TX", noise(2, i)) }, nil, 100, "data.totals=drop"},
		"dropped":         {dated, object{"totals": "drop"}, 80, "data.totals=keep"},
		"rules of 0.5":    {dated, object{"rules": 3}, 80, "data.totals=keep"},
		"row numbers":     {func(i int, _ bool) string { return fmt.Sprint(1 + i) }, nil, 80, "data.totals=keep"},
		"date of a group": {func(i int, _ bool) string { return dated(i/5, false) }, nil, 80, "data.totals=keep"},
		"month": {func(i int, isSum bool) string {
			return dayOf(map[bool]string{false: time.DateOnly, true: "2006-01"}[isSum], 1)(i)
		}, nil, 80, "data.totals=keep"},
		"kept": {func(int, bool) string { return "a" }, object{"totals": "keep"}, 100, ""},
	} {
		root := writeTree(t, map[string]string{"t.csv": statement(c.key)})
		table, err := Profile(t.Context(), decodeSpec(t, with(object{"format": "table", "train": "t.csv"}, c.changes)), root)
		if err != nil {
			t.Fatal(err)
		}
		if warnings := fmt.Sprint(table.Warnings); table.Rows != c.rows || !strings.Contains(warnings, c.setting) || c.setting == "" && strings.Contains(warnings, "totals") {
			t.Errorf("%s: %d rows, with the warnings %s", name, table.Rows, warnings)
		}
	}
	if _, m, _ := encodedTable(t, "k,y\na,1\nb,2\nTotal,3\n", object{"columns": object{"k": "category"}, "totals": "keep"}); m.Records != 3 {
		t.Errorf("totals: keep leaves %d of 3 rows with the label Total", m.Records)
	}
}

func TestVectors(t *testing.T) {
	vector := object{"columns": object{"Unit Price": "vector"}, "normalise": "quantile", "missing": "mean", "missing_indicator": true}
	spec, m := trainColumn(t, vector, "[1, 10]", "[3, 30]", "[null, null]", "")
	got, _ := readColumn(t, spec, m, "Unit Price", "[3,0]", "[2.5e0, null]", "", "[1]", "a")
	if want := []string{"[1 -2 0]", "[0.5 0 0]", "[0 0 1]", "has the length 1, but the vectors of the training set have 2", "is not a list of numbers"}; !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, warnings := readColumn(t, spec, m, "Unit Price", "[]", "[30, 1]"); got[0] != "[0 0 1]" || strings.Contains(warnings, "range") {
		t.Errorf("got %q with the warnings %q", got, warnings)
	}
	if _, warnings := readColumn(t, spec, m, "Unit Price", "[-900, 31]"); !strings.Contains(warnings, "-900 is outside the training range, 1 to 30") {
		t.Errorf("the warnings are %q", warnings)
	}
	for _, value := range []any{[]float32{3, float32(math.NaN())}, []float64{3, 20}, []any{3, nil}} {
		if b, r := encodedValue(t, spec, m, object{"Unit Price": value}); r.Err != nil || !slices.Equal(b.Inputs[0].F32, []float32{1, 0, 0}) {
			t.Errorf("%v is %v; %v", value, b.Inputs, r.Err)
		}
	}
	spec, m = trainColumn(t, object{"columns": object{"Unit Price": "vector"}}, "[1, 10]", "[3, 30]")
	if got, _ := readColumn(t, spec, m, "Unit Price", "[4, 5]", "[4, NaN]"); !slices.EqualFunc(got, []string{"[4 5]", "has a missing number"}, strings.Contains) {
		t.Errorf("without scaling and imputation: %q", got)
	}
}

func TestATargetOfIntegerListsStaysLabels(t *testing.T) {
	for format, want := range map[string]string{`"[%d, 7]"`: "list", `"[%d.5, 7]"`: "vector"} {
		table := profileOf(t, rowsOf("x,y", 40, func(i int) string { return fmt.Sprintf("%d,"+format, noise(1, i), i%5) }), "y")
		if y := table.Column("y"); y.Type != want || (y.Task == "") != (want == "vector") {
			t.Errorf("a target like %s is %+v", format, y)
		}
	}
}

func TestAVectorNeedsATrainingValue(t *testing.T) {
	spec := decodeSpec(t, tableSection(object{"columns": object{"x": "vector"}, "missing": "mean", "missing_indicator": true}))
	if _, _, err := Inspect(t.Context(), spec, writeTree(t, map[string]string{"t.csv": "x,y\n,1\n,2\n"})); !strings.Contains(fmt.Sprint(err), `"x" has no values`) {
		t.Errorf("got %v", err)
	}
}
