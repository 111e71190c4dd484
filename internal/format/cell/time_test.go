package cell

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestTimes(t *testing.T) {
	for texts, want := range map[string]string{
		"2024-01-31|2024-02-01":                               "2024-01-31|2024-02-01",
		"31.1.2024|1.2.2024 13:45":                            "2024-01-31|2024-02-01 13:45:00",
		"31.01.24|01.02.99":                                   "2024-01-31|1999-02-01",
		"31-Jan-24|1-Feb-24":                                  "2024-01-31|2024-02-01",
		"Dec-99|Jan-00":                                       "1999-12-01|2000-01-01",
		"Dec-49|Jan-50":                                       ErrCentury.Error(),
		"1/31/2024|2/1/2024":                                  "2024-01-31|2024-02-01",
		"31/1/2024|1/2/2024":                                  "2024-01-31|2024-02-01",
		"01/01/2023|01/02/2023|01/01/2024":                    "2023-01-01|2023-02-01|2024-01-01", // the first day of a month
		"01/01/2023|02/01/2023|01/01/2024":                    "2023-01-01|2023-02-01|2024-01-01",
		"2024/1/2|2024.1.3":                                   "2024-01-02|2024-01-03",
		"2024-01|02/2024|Mar 2024|April 2024|2024M05":         "2024-01-01|2024-02-01|2024-03-01|2024-04-01|2024-05-01",
		"01-janv.-24|févr.-24|mar. 2 avr. 2024|1er août 2024": "2024-01-01|2024-02-01|2024-04-02|2024-08-01",
		"terça-feira, 2 de janeiro de 2024|2024. május 5.|3 mrt 2024 13:45|5. tammikuuta 2024": "2024-01-02|2024-05-05|2024-03-03 13:45:00|2024-01-05",
		"1 jui 2024":        ErrNotTime.Error(), // juin or juillet
		"DE-2024-01":        ErrNotTime.Error(),
		"Q1 2024|q4/2024":   "2024-01-01|2024-10-01",
		"2024-Q1|2024Q2":    "2024-01-01|2024-04-01",
		"20240131|20240201": "2024-01-31|2024-02-01",
		"202401|202402":     "2024-01-01|2024-02-01",
		"202399|202401":     "202399|202401",
		"1|2.5|-3":          "1|2.5|-3",
		"2023|2024":         "2023|2024",
		"31-Jan-2024|Jan 31, 2024|31. Januar 2024":       "2024-01-31|2024-01-31|2024-01-31",
		"5. März 2024|Dez 2024":                          "2024-03-05|2024-12-01",
		"2024-01-31T13:45:30Z|2024-01-31 13:45:30.250":   "2024-01-31 13:45:30|2024-01-31 13:45:30.25",
		"2024-01-31T01:00+01:00|2024-01-30 19:00 -05:00": "2024-01-31|2024-01-31",
		"2024-01-31T01:00+0100|2024-01-31 00:00:00 UTC":  "2024-01-31|2024-01-31",
		"1/31/2024 12:30 AM|1/31/2024 1:30 pm":           "2024-01-31 00:30:00|2024-01-31 13:30:00",
		"2024 1 31 13|2024 2 1 0":                        "2024-01-31 13:00:00|2024-02-01",
		"2024-01-31 24:00":                               "2024-02-01",
		"2023-W45|2020W53|2025-W01-3|2023-W45-7 13:00":   "2023-11-06|2020-12-28|2025-01-01|2023-11-12 13:00:00",
		"2023-W53": ErrNotTime.Error(),
		"Monday, November 06, 2023|Tue 7 Nov 2023":   "2023-11-06|2023-11-07",
		"March 1st, 2024 at 1:30 PM|2nd of May 2024": "2024-03-01 13:30:00|2024-05-02",
		"Mon, 06 Nov 2023 23:00:00 GMT":              "2023-11-06 23:00:00",
		"Montag, 6. November 2023":                   "2023-11-06",
		"T":                                          ErrNotTime.Error(),
		"T13:45":                                     ErrNotTime.Error(),
		"Monday":                                     ErrNotTime.Error(),
		"2023年11月06日|2023年12月|2023년 11월 7일":  "2023-11-06|2023-12-01|2023-11-07",
		"2023年11月6日(月)|2023年11月7日星期二":        "2023-11-06|2023-11-07",
		"2023年11月6日23時|2023年11月6日 23时05分10秒": "2023-11-06 23:00:00|2023-11-06 23:05:10",
		"2023年11月6日下午3点":                     ErrNotTime.Error(),
		"2023110623|2023110700":              "2023-11-06 23:00:00|2023-11-07",
		"202311062345|202311070000":          "2023-11-06 23:45:00|2023-11-07",
		"20231106234510":                     "2023-11-06 23:45:10",
		"1811062300|1811062360":              "1.8110623e+09|1.81106236e+09", // seconds since 1970
		"01/02/2024|03/04/2024":              ErrDoubt.Error(),
		"2024-01-31|5":                       ErrMixedTimes.Error(),
		"5|2024-01-31":                       ErrMixedTimes.Error(),
		"31/1/2024|1/31/2024":                ErrMixedTimes.Error(),
		"13:45":                              ErrNoDate.Error(),
		"2024-02-30":                         ErrNotTime.Error(),
		"2024-13-01":                         ErrNotTime.Error(),
		"yesterday":                          ErrNotTime.Error(),
		"2024-01-31 25:00":                   ErrNotTime.Error(),
		"":                                   ErrNotTime.Error(),
		"12.5 kg":                            ErrNotTime.Error(),
		"1.234,5":                            ErrNotTime.Error(),
	} {
		if got := timesOf(texts, "", ""); got != want {
			t.Errorf("%s\ngives %s\nwant  %s", texts, got, want)
		}
	}
}

// timesOf reads times as those of a column and writes them in one way.
func timesOf(texts, order, expected string) string {
	var column Times
	var all []Time
	for text := range strings.SplitSeq(texts, "|") {
		v, err := column.Read(text)
		if err != nil {
			return err.Error()
		}
		all = append(all, v)
	}
	if err := column.Settle(order, expected); err != nil {
		return err.Error()
	}
	var out []string
	for _, v := range all {
		out = append(out, column.Write(column.Value(v)))
	}
	return strings.Join(out, "|")
}

// What the job says beats what another file had, but not what the times themselves show.
func TestOrderOfDates(t *testing.T) {
	for _, c := range []struct{ texts, order, expected, want string }{
		{"1/2/2024", MonthFirst, "", "2024-01-02"},
		{"1/2/2024", "", DayFirst, "2024-02-01"},
		{"1/2/2024", MonthFirst, DayFirst, "2024-01-02"},
		{"1/2/2024|13/2/2024", MonthFirst, MonthFirst, "2024-02-01|2024-02-13"},
	} {
		if got := timesOf(c.texts, c.order, c.expected); got != c.want {
			t.Errorf("%+v gives %s", c, got)
		}
	}
}

// What is read as a date in the form of ISO 8601 is what package time reads.
func FuzzTimes(f *testing.F) {
	f.Add("2024-01-31T13:45:30Z")
	f.Add("31.1.24 5 PM")
	f.Add("Sept. 2024")
	f.Add("T")
	f.Add("mar. 1er janv.-24")
	f.Fuzz(func(t *testing.T, text string) {
		var column Times
		v, err := column.Read(text)
		want, isISO := time.Parse(time.RFC3339, text)
		switch {
		case err == nil && isISO == nil:
			if err := column.Settle("", ""); err != nil || column.Value(v) != float64(want.Unix()) && want.Nanosecond() == 0 {
				t.Fatalf("%q is %v, want %v; %v", text, column.Value(v), want, err)
			}
		case err != nil && !errors.Is(err, ErrNotTime) && !errors.Is(err, ErrNoDate):
			t.Fatalf("%q: %v", text, err)
		case err != nil && isISO == nil:
			t.Fatalf("%q is not read: %v", text, err)
		}
	})
}

// No name of a month is that of another month in another language.
func TestMonthsHaveOneMeaning(t *testing.T) {
	for i, names := range localMonths {
		for name := range strings.FieldsSeq(names) {
			if english := monthOf(name); localMonthOf(name) != i+1 || english != 0 && english != i+1 {
				t.Errorf("%s is month %d, and also %d or %d", name, i+1, localMonthOf(name), english)
			}
		}
	}
}
