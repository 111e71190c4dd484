package dataset

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// streamedInputs returns the inputs of each record of a stream, or its error, and all warnings.
func streamedInputs(t *testing.T, s *Stream) (records []string, warnings string) {
	t.Helper()
	b := s.NewBatch(1)
	err := s.Each(t.Context(), func(r *Record) error {
		if r.Err != nil {
			records = append(records, r.Err.Msg)
			return nil
		}
		s.Put(b, 0, r)
		records, warnings = append(records, fmt.Sprint(b.Inputs[0].F32)), warnings+fmt.Sprint(r.Warnings)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return records, warnings
}

// readColumn reads new records of one column from a file and as values, which must agree.
func readColumn(t *testing.T, spec Spec, m *shard.Manifest, name string, fields ...string) (records []string, warnings string) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"new.csv": []byte(rowsOf("n,"+name, len(fields), func(i int) string { return `1,"` + fields[i] + `"` }))})
	file, err := StreamRecords(spec, filepath.Join(root, "new.csv"), fitOf(m))
	if err != nil {
		t.Fatal(err)
	}
	values, err := NewValues(spec, m)
	if err != nil {
		t.Fatal(err)
	}
	var rows []any
	for _, f := range fields {
		rows = append(rows, object{name: f})
	}
	records, warnings = streamedInputs(t, file)
	if got, _ := streamedInputs(t, values.Stream(rows...)); !slices.Equal(got, records) {
		t.Errorf("%q are %q as values, and %q in a file", fields, got, records)
	}
	return records, warnings
}

// trainColumn fits a table of the column "Unit Price".
func trainColumn(t *testing.T, changes object, fields ...string) (Spec, *shard.Manifest) {
	t.Helper()
	text := rowsOf("Unit Price,y", len(fields), func(i int) string { return fmt.Sprintf(`"%s",%d`, fields[i], i) })
	spec, m, _ := encodedTable(t, text, with(object{"normalise": "none"}, changes))
	return spec, m
}

func TestNewRecordsAreSpelledOtherwise(t *testing.T) {
	category, coerced := object{"columns": object{"Unit Price": "category"}}, object{"coerce": "Unit Price", "missing": "zero"}
	for _, c := range []struct {
		changes                    object
		train, new, want, warnings string
	}{
		{nil, "18:53|08:05", "6:53 PM|18:53:00|5 kg", `[67980]|[67980]|is not in seconds (h:mm)`, ""},
		{nil, "4:13|59:30", "16:35|0:16:35", "[995]|[995]", ""},
		{nil, "90 min|45 min", "1h 20m|80", "[80]|[80]", "80 has no unit, and is read in min"},
		{nil, "1,250.5 kg|7 kg", "407kg|900 lb", `[407]|"900 lb" is not in kg`, ""},
		{nil, "1.250 kg|7,5 kg", "9000 kg", "[9000]", "outside the training range, 7.5 to 1250"},
		{coerced, "900 lb|407 kg|7 kg", "8 kg|900 lb", "[8]|[0]", `"900 lb" is not a number in kg`},
		{coerced, "5 kg|407|7", "8|5 kg", "[8]|[0]", `"5 kg" is not a number,`},
		{object{"missing": "zero"}, "1|2", "#DIV/0!|#WERT!|#7", "[0]|[0]|is not a number", `"#DIV/0!" is not a number, so it counts as missing`},
		{nil, "1|2", "#DIV/0!", "is not a number", ""},
		{category, "New York|Ulm", "new  york|ULM|NewYork|York", "[1 0]|[0 1]|[1 0]|is not in the training set", `"ULM" is read as "Ulm"`},
		{category, "ab|AB", "ab|Ab", "[0 1]|is not in the training set", ""},
		{category, "Café noir|Cafe\u0301 noir|Café\u00a0noir|Café\u202fnoir\u200b|Tea", "Cafe\u0301\u00a0noir|Tea", "[1 0]|[0 1]", ""},
		{with(category, object{"max_categories": 3}), "a b|a\u00a0b|a\u202fb|c|c|d|d|e", "a b|e", "[1 0 0]|[0 0 1]", ""},
	} {
		spec, m := trainColumn(t, c.changes, strings.Split(c.train, "|")...)
		for _, name := range []string{"Unit Price", "unit_price", "UNIT\u00a0 PRICE"} {
			got, warnings := readColumn(t, spec, m, name, strings.Split(c.new, "|")...)
			if !slices.EqualFunc(got, strings.Split(c.want, "|"), strings.Contains) || !strings.Contains(warnings, c.warnings) {
				t.Errorf("%s after %s: %q with the warnings %s, want %s and %s", c.new, c.train, got, warnings, c.want, c.warnings)
			}
		}
	}
}

func TestAmbiguousNamesAreNotMatched(t *testing.T) {
	spec, m, _ := encodedTable(t, "a b,ab,Y,y\n1,2,3,4\n5,6,7,8\n", nil)
	for _, record := range []object{{"ab": 1, "Y": 1}, {"A_B": 1, "Y": 1}, {"a b": 1, "ab": 1, "y": 1}, {"a_b": 1, "a  b": 1, "ab": 1, "Y": 1}} {
		if _, r := encodedValue(t, spec, m, record); r.Err == nil || !strings.Contains(r.Err.Msg, "has no column") {
			t.Errorf("%v: %v", record, r.Err)
		}
	}
}

// The result does not depend on which date comes first.
func TestNewDatesShowTheirOrder(t *testing.T) {
	date := object{"columns": object{"Unit Price": "date"}}
	for _, c := range []struct {
		changes          object
		train, new, want string
	}{
		{date, "2024-01-31|2024-09-03", "08/07/2024|22/07/2024|09/03/2024", "2024-07-08|2024-07-22|2024-03-09"},
		{date, "2024-01-31|2024-09-03", "08/07/2024|07/22/2024", "2024-08-07|2024-07-22"},
		{date, "31/01/2024|03/09/2024", "08/07/2024|07/22/2024", "2024-08-07|2024-07-22"},
		{date, "31/01/2024|03/09/2024", "08/07/2024", "2024-07-08"},
		{with(date, object{"dates": "dmy"}), "2024-01-31|2024-09-03", "08/07/2024", "2024-07-08"},
	} {
		spec, m := trainColumn(t, c.changes, strings.Split(c.train, "|")...)
		got, _ := readColumn(t, spec, m, "Unit Price", strings.Split(c.new, "|")...)
		if want, _ := readColumn(t, spec, m, "Unit Price", strings.Split(c.want, "|")...); !slices.Equal(got, want) {
			t.Errorf("%s after %s: %q, want %q", c.new, c.train, got, want)
		}
	}
	spec, m := trainColumn(t, date, "2024-01-31", "2024-09-03")
	for _, fields := range [][]string{{"08/07/2024"}, {"08/07/2024", "22/07/2024", "07/22/2024"}} {
		if got, _ := readColumn(t, spec, m, "Unit Price", fields...); !strings.Contains(got[0], "--set data.dates=dmy") {
			t.Errorf("%q: %s", fields, got[0])
		}
	}
}

// Whichever rows are held out, and wherever the others stand, a column has the unit of most of its values.
func TestRandomColumnsKeepTheirUnit(t *testing.T) {
	tier.Compute(t)
	random := rand.New(rand.NewPCG(7, 8))
	for seed := range tier.Below(tier.CI, 4, 20) {
		kilos, fields := 0, make([]string, 40+random.IntN(1200))
		for i := range fields {
			if fields[i] = fmt.Sprintf("%d lb", 2000+random.IntN(100)); i > seed%4 && random.IntN(10) > 0 {
				fields[i], kilos = fmt.Sprintf("%d kg", random.IntN(100)), kilos+1
			}
		}
		text := rowsOf("x,y", len(fields), func(i int) string { return fmt.Sprint(noise(1, i), ",", fields[i]) })
		_, train, test := build(t, tableSection(object{"coerce": "y", "missing": "mean", "test": object{"fraction": 0.3, "seed": seed}}),
			writeFiles(t, map[string][]byte{"t.csv": []byte(text)}))
		if y := train.Fit.Target[0]; y.Unit != "kg" || y.High > 100 || train.Records+test.Records != int64(kilos) {
			t.Errorf("seed %d: %d and %d records up to %v %s, want %d in kg", seed, train.Records, test.Records, y.High, y.Unit, kilos)
		}
	}
}

func TestProfileWarnsOfUnitsAndOrder(t *testing.T) {
	some := func(i int) int { return noise(1, i) % 40 }
	for want, field := range map[string]func(int) string{
		"mixes units (kg, lb)":                        func(i int) string { return fmt.Sprint(some(i), []string{" kg", " lb", " kg"}[i%3]) },
		"mixes units (k, none)":                       func(i int) string { return fmt.Sprint(some(i), []string{"k", "", "k"}[i%3]) },
		"two-digit years is ambiguous":                func(i int) string { return fmt.Sprintf("03/14/%02d", (58+i*57/200)%100) },
		"the column is ignored, because its integers": formatted("%d", func(i int) int { return 1 + i + i/4 }),
		"ignore` if they are only row numbers":        formatted("%d", func(i int) int { return 10 * i }),
	} {
		table := profileOf(t, rowsOf("x,z,y", 200, func(i int) string { return fmt.Sprint(field(i), ",", noise(2, i), ",", noise(3, i)) }), "y")
		if len(table.Warnings) != 1 || !strings.Contains(table.Warnings[0].Message, want) {
			t.Errorf("warnings %v, want %s", table.Warnings, want)
		}
	}
	for rows, want := range map[int]string{40: "category", 1000: "number"} {
		table := profileOf(t, rowsOf("x,y", 300, func(i int) string { return fmt.Sprintf("%d,%d kg", 1+i+i/4, noise(1, i)%rows) }), "y")
		if x, y := table.Columns[0], table.Columns[1]; x.Type != "number" || y.Type != want {
			t.Errorf("the only input is a %s, and a target of up to %d values a %s", x.Type, rows, y.Type)
		}
	}
	table := profileOf(t, rowsOf("x,y", 50, func(i int) string {
		return fmt.Sprint(noise(1, i), ",", oneOf("não", "na\u0303o", "é sim", "é\u00a0sim")(i))
	}), "y")
	if y := table.Columns[1]; y.Distinct != 2 {
		t.Errorf("the classes are %v", y.Examples)
	}
}

func TestNamesThatRecurAreNumbered(t *testing.T) {
	table := profileOf(t, rowsOf("Report\nx,x,x.1,x,y", 30, func(i int) string {
		return fmt.Sprintf("%d,%d,%d,%d,%d", noise(1, i), noise(2, i), noise(3, i), noise(4, i), noise(5, i))
	}), "y")
	var names []string
	for _, c := range table.Columns {
		names = append(names, c.Name)
	}
	if fmt.Sprint(names) != "[x x.2 x.1 x.3 y]" || len(table.Warnings) != 1 {
		t.Errorf("the columns are %q, with the warnings %v", names, table.Warnings)
	}
}

func TestGapsDoNotHideAFarNumberOfAWideTable(t *testing.T) {
	header, record := "", object{}
	for i := range 30 {
		name := fmt.Sprintf("x%02d", i)
		header += name + ","
		record[name] = 1
	}
	table := header + "y\n" + strings.Repeat("1,", 30) + "1\n" + strings.Repeat("2,", 30) + "2\n"
	spec, m, _ := encodedTable(t, table, object{"missing": "median", "missing_indicator": true, "other_columns": "number"})

	record["x00"], record["x01"], record["x02"] = nil, nil, nil
	record["x29"] = 1000
	_, r := encodedValue(t, spec, m, record)
	if len(r.Warnings) != 4 || !strings.Contains(r.Warnings[3].Message, "1000 is outside the training range") {
		t.Errorf("warnings %v, error %v", r.Warnings, r.Err)
	}
}

func TestRecordWithoutInputsGetsAWarning(t *testing.T) {
	spec, m, _ := encodedTable(t, "a,b,c,y\n1,2,3,4\n5,6,7,8\n", object{"missing": "median"})
	for want, c := range []any{3, nil} {
		if _, r := encodedValue(t, spec, m, object{"a": nil, "b": "", "c": c}); len(r.Warnings) != want {
			t.Errorf("c is %v: warnings %v, error %v", c, r.Warnings, r.Err)
		}
	}
}

func TestCodesAreNotMoneyAndSumsAreNotDates(t *testing.T) {
	for _, c := range []struct {
		name, format string
		number       bool
	}{
		{"ticket", "SR 100%02d", false}, {"room", "RM 1%02d", false}, {"thread", "M %d", false}, {"part_id", "RM 1.%02d", false},
		{"price", "RM 1%02d.50", true}, {"price", "RM 1,0%02d", true}, {"price", "Rp 1%02d", true}, {"price", "1%02d RM", true},
		{"sales_to_date", "450%02d", true}, {"Year to date", "450%02d", true}, {"salesToDate", "450%02d", true},
		{"to_date", "450%02d", false}, {"photo_date", "450%02d", false},
	} {
		table := profileOf(t, rowsOf(c.name+",y", 200, func(i int) string {
			return fmt.Sprintf(`"`+c.format+`",%d`, noise(1, i)%40, noise(2, i))
		}), "y")
		if x := table.Columns[0]; (x.Type == "number") != c.number {
			t.Errorf("%s like %s is a %s", c.name, c.format, x.Type)
		}
	}
}
