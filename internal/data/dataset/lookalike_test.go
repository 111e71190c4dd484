package dataset

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

func TestTimesThatLookLikeOthers(t *testing.T) {
	table := func(layout string, months, days int) string {
		return rowsOf("t,y", 200, func(i int) string {
			return fmt.Sprint(time.Date(2023, time.Month(1+i*months), 1+i*days, 0, 0, 0, 0, time.UTC).Format(layout), ",", noise(1, i))
		})
	}
	days, series := table("06/01/02", 0, 1), object{"format": "series", "time": "t", "window": 2, "regular": false}
	if got := fmt.Sprint(profileOf(t, days, "y").Warnings); !strings.Contains(got, cell.MayBeYearFirst) {
		t.Errorf("the profile warns %s", got)
	}
	for _, c := range []struct {
		text    string
		section object
		want    string
	}{
		{days, object{"format": "csv", "columns": object{"t": "date"}}, cell.MayBeYearFirst},
		{days, series, cell.MayBeYearFirst},
		{days, object{"format": "series", "time": "t", "window": 2, "period": "month", "missing": "zero"}, cell.MayBeYearFirst},
		{table("2006.01", 1, 0), series, cell.MayBeMonths},
	} {
		spec := decodeSpec(t, with(c.section, object{"train": "t.csv", "target": "y"}))
		_, seen, err := Inspect(t.Context(), spec, writeFiles(t, map[string][]byte{"t.csv": []byte(c.text)}))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(seen.Warnings); strings.Count(got, c.want) != 1 {
			t.Errorf("%v warns %s, want %s", c.section, got, c.want)
		}
	}
}

func TestAmbiguousTextAmongValues(t *testing.T) {
	for _, c := range []struct{ train, value, want, warning string }{
		{"1|2000", `"1.500"`, "[1.5]", `"1.500" may be 1.5 or 1500, and is read as 1.5`},
		{"1|2000", `"1,500"`, "[1500]", "is read as 1500"},
		{"1|2000", `1.500`, "[1.5]", ""},
		{"1|2000", `"1.50"`, "[1.5]", ""},
		{"0.5|2000", `"1.500"`, "[1.5]", ""},
		{"0,5|2000", `"1,500"`, "[1.5]", ""},
		{"0,5|2000", `"1.500"`, "[1.5]", "is read as 1.5"},
	} {
		values, err := NewValues(trainColumn(t, nil, strings.Split(c.train, "|")...))
		if err != nil {
			t.Fatal(err)
		}
		got, warnings := streamedInputs(t, values.Stream(json.RawMessage(`{"Unit Price":`+c.value+`}`)))
		if got[0] != c.want || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "[]" {
			t.Errorf("%v: %s with the warnings %s", c, got, warnings)
		}
	}
}
