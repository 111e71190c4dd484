package lockstep_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// writePayments writes 600 payments on working days, of which PAY7, PAY107, … are 40 times too large.
func writePayments(t *testing.T) (file string, rows []any) {
	r, text := rand.New(rand.NewPCG(1, 2)), "id,day,dept,site,units,amount,note\n"
	for i := range 600 {
		kind, units := r.IntN(3), 1+r.IntN(20)
		amount := float64(units) * []float64{10, 90, 30}[kind] * (0.9 + 0.2*r.Float64())
		if i%100 == 7 {
			amount *= 40
		}
		row := map[string]any{"day": time.Date(2024, 1, 1+7*r.IntN(52)+r.IntN(5), 0, 0, 0, 0, time.UTC).Format(time.DateOnly),
			"dept": []string{"ops", "it", "hr"}[kind], "site": []string{"Oslo", "Rome", "Bern"}[kind], "units": units, "amount": amount}
		text += fmt.Sprintf("PAY%d,%s,%s,%s,%d,%.2f,paid as agreed in letter %d\n", i, row["day"], row["dept"], row["site"], units, amount, i)
		rows = append(rows, row)
	}
	file = filepath.Join(t.TempDir(), "payments.csv")
	write(t, file, text)
	return file, rows
}

func TestAnomalies(t *testing.T) {
	file, rows := writePayments(t)
	_, trained := train(t, lockstep.Job{File: file, Anomalies: true}, lockstep.Options{})
	m, err := model.Open(trained, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	score := func(rows ...any) []model.Prediction {
		t.Helper()
		all, err := m.Predict(rows...)
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	lowest, usual, above := 1e9, 0.0, 0
	for i, p := range score(rows...) {
		if p.Anomaly.Score > 1 {
			above++
		}
		if i%100 != 7 {
			usual = max(usual, p.Anomaly.Score)
		} else if lowest = min(lowest, p.Anomaly.Score); p.Anomaly.Columns[0].Name != "amount" {
			t.Errorf("PAY%d has %+v", i, p.Anomaly)
		}
	}
	if lowest <= usual || above < 28 || above > 32 {
		t.Errorf("anomalies score from %v, other rows up to %v; %d rows score above 1", lowest, usual, above)
	}
	plain := map[string]any{"day": "2024-06-12", "dept": "hr", "site": "Bern", "units": 10, "amount": 300}
	if a := score(plain)[0].Anomaly; a.Score > 0.9 {
		t.Errorf("a usual row has %+v", a)
	}
	for _, c := range []struct {
		column string
		value  any
	}{{"amount", 1e9}, {"amount", -3000}, {"amount", nil}, {"units", 5000}, {"site", "Rome"}, {"site", "Lima"}, {"dept", nil}, {"day", "2042-06-12"}, {"day", "2024-06-16"}} {
		row := maps.Clone(plain)
		row[c.column] = c.value
		a := score(row)[0].Anomaly
		at := slices.IndexFunc(a.Columns, func(u model.UnusualColumn) bool { return u.Name == c.column })
		if a.Score <= 1 || at < 0 || at > 0 && c.value != "Rome" { // which contradicts dept, so either may come first
			t.Errorf("%s = %v has %+v", c.column, c.value, a)
			continue
		}
		if got, ok := a.Columns[at].Expected.(float64); c.column == "amount" && (!ok || got < 240 || got > 360) || c.column == "site" && a.Columns[at].Expected != "Bern" {
			t.Errorf("instead of %s = %v the model expects %v", c.column, c.value, a.Columns[at].Expected)
		}
	}
}

// Of 1,000 invoices 12 break the formula of their amount. The tax rate, the currency and the day of the export never vary.
func TestAnomaliesBreakAFormulaOrChangeAConstant(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	r, text, rows := rand.New(rand.NewPCG(1, 2)), "hours,amount,km,parts,tax,currency,exported\n", []any{}
	for i := range 1000 {
		hours, factor := float64(30+r.IntN(90))/10, 1.0
		if i < 12 {
			factor = []float64{10, 0.1, -1, 0}[i%4]
		}
		row := map[string]any{"hours": hours, "amount": 80 * hours * factor, "km": math.Exp(3 + 0.7*r.NormFloat64()), "parts": math.Exp(4 + r.NormFloat64()), "tax": 0.19, "currency": "EUR"}
		text, rows = text+fmt.Sprintf("%v,%.2f,%.0f,%.2f,0.19,EUR,2024-05-01\n", hours, row["amount"], row["km"], row["parts"]), append(rows, row)
	}
	changes := []struct {
		column          string
		value, expected any
	}{{"tax", 0.1901, 0.19}, {"tax", 0, 0.19}, {"currency", "USD", "EUR"}}
	for _, c := range changes {
		row := maps.Clone(rows[12].(map[string]any))
		row[c.column], rows = c.value, append(rows, row)
	}
	file := filepath.Join(t.TempDir(), "invoices.csv")
	write(t, file, text)
	_, trained := train(t, lockstep.Job{File: file, Anomalies: true}, lockstep.Options{})
	m, err := model.Open(trained, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	all, err := m.Predict(rows...) // they lack the day of the export
	if err != nil {
		t.Fatal(err)
	}
	usual := slices.MaxFunc(all[12:1000], func(a, b model.Prediction) int { return cmp.Compare(a.Anomaly.Score, b.Anomaly.Score) }).Anomaly
	for i, p := range all[:12] {
		if a := p.Anomaly; a.Score <= usual.Score || a.Residual <= a.Distance {
			t.Errorf("%v has %+v, and a correct row %+v", rows[i], a, usual)
		}
	}
	for i, c := range changes {
		if a := all[1000+i].Anomaly; a.Score < 30 || a.Columns[0].Name != c.column || a.Columns[0].Expected != c.expected {
			t.Errorf("%s = %v has %+v", c.column, c.value, a)
		}
	}
}

// Each column in turn changes in 30 new invoices. Only the passing of time is not an anomaly.
func TestAnomalyScoresDoNotDependOnOtherRows(t *testing.T) {
	tier.Compute(t)
	r, names := rand.New(rand.NewPCG(1, 2)), []string{"year", "fy", "day", "fee", "currency", "region", "hours", "amount"}
	invoices := func(n int, change func(row map[string]any)) (file string, rows []any) {
		text := strings.Join(names, ",") + "\n"
		for i := range n {
			hours := float64(30+r.IntN(90)) / 10
			row := map[string]any{"year": 2024, "fy": 2023 + r.IntN(2), "day": time.Date(2024, 1, 1+r.IntN(366), 0, 0, 0, 0, time.UTC).Format(time.DateOnly),
				"fee": 2000, "currency": "EUR", "region": "NSE"[i%3:][:1], "hours": hours, "amount": math.Round(80 * hours)}
			change(row)
			for _, name := range names {
				text += fmt.Sprint(row[name], ",")
			}
			text, rows = strings.TrimSuffix(text, ",")+"\n", append(rows, row)
		}
		file = filepath.Join(t.TempDir(), "invoices.csv")
		write(t, file, text)
		return file, rows
	}
	file, _ := invoices(600, func(map[string]any) {})
	_, trained := train(t, lockstep.Job{File: file, Anomalies: true, Set: []string{"data.columns.fy=category"}}, lockstep.Options{})
	m, err := model.Open(trained, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()

	for name, c := range map[string]struct {
		isAnomaly bool
		change    func(row map[string]any)
	}{
		"nothing":                   {false, func(map[string]any) {}},
		"the next year":             {false, func(row map[string]any) { row["year"], row["day"] = 2025, "2025-03-12" }},
		"the next year as category": {false, func(row map[string]any) { row["fy"] = 2025 }},
		"hundredfold amounts":       {true, func(row map[string]any) { row["amount"] = 100 * row["amount"].(float64) }},
		"wrong amounts next year":   {true, func(row map[string]any) { row["year"], row["amount"] = 2025, -500 }},
		"another currency":          {true, func(row map[string]any) { row["currency"] = "USD" }},
		"no region":                 {true, func(row map[string]any) { row["region"] = "" }},
		"a fee like a year":         {true, func(row map[string]any) { row["fee"] = 2001 }},
		"an earlier year":           {true, func(row map[string]any) { row["year"] = 2023 }},
		"a mistyped year":           {true, func(row map[string]any) { row["year"] = 2052 }},
		"a mistyped date":           {true, func(row map[string]any) { row["day"] = "2052-03-12" }},
	} {
		r = rand.New(rand.NewPCG(3, 4)) // Every case changes the same rows, whatever the order of the map.
		file, rows := invoices(30, c.change)
		together, err := m.Predict(rows...)
		if err != nil {
			t.Fatal(err)
		}
		unusual := 0
		for p, err := range m.PredictFile(t.Context(), file) {
			alone, aloneErr := m.Predict(rows[p.Record])
			if err := cmp.Or(err, aloneErr); err != nil {
				t.Fatal(err)
			}
			if score := alone[0].Anomaly.Score; p.Anomaly.Score != score || together[p.Record].Anomaly.Score != score {
				t.Fatalf("%s: a row scores %v alone, %v in a file and %v in a list", name, score, p.Anomaly.Score, together[p.Record].Anomaly.Score)
			}
			if !c.isAnomaly && len(p.Warnings) > 0 {
				t.Errorf("%s: a row has the warnings %v", name, p.Warnings)
			}
			if p.Anomaly.Score > 1 {
				unusual++
			}
		}
		if c.isAnomaly && unusual < len(rows) || !c.isAnomaly && unusual > len(rows)/5 {
			t.Errorf("%s: %d of %d rows are unusual", name, unusual, len(rows))
		}
	}
}

// The first of the new rows has a wrong year. Only the dates show that the column "period" holds years.
func TestNewYearIsNotUnusualBesideAMonth(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	for _, years := range []int{1, 8} {
		r, text, rows := rand.New(rand.NewPCG(1, 2)), "day,period,month,v\n", []any{}
		for range 400 {
			day := time.Date(2025-years, 1, 1+r.IntN(365*years), 0, 0, 0, 0, time.UTC)
			text += fmt.Sprintf("%s,%d,%d,\"[%.3f, %.3f]\"\n", day.Format(time.DateOnly), day.Year(), day.Month(), r.Float64(), r.Float64())
		}
		for i := range 60 {
			day := time.Date(2025, 1, 1+i, 0, 0, 0, 0, time.UTC)
			rows = append(rows, map[string]any{"day": day.Format(time.DateOnly), "period": 2025, "month": int(day.Month()), "v": []float64{r.Float64(), r.Float64()}})
		}
		rows[0].(map[string]any)["day"] = "2052-01-01"
		file := filepath.Join(t.TempDir(), "t.csv")
		write(t, file, text)
		_, trained := train(t, lockstep.Job{File: file, Anomalies: true}, lockstep.Options{})
		m, err := model.Open(trained, model.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		all, err := m.Predict(rows...)
		if err != nil {
			t.Fatal(err)
		}
		unusual := len(slices.DeleteFunc(slices.Clone(all), func(p model.Prediction) bool { return p.Anomaly.Score <= 1 }))
		if unusual > 15 || all[0].Anomaly.Score < 3 {
			t.Errorf("after %d years %d rows are unusual, and the wrong one has %+v", years, unusual, all[0].Anomaly)
		}
	}
}

func TestEveryElementOfAVectorIsScored(t *testing.T) {
	tier.Compute(t)
	r, text := rand.New(rand.NewPCG(1, 2)), "x,v\n"
	for range 300 {
		x := r.Float64()
		text += fmt.Sprintf("%.3f,\"[%.3f, %.3f, %.3f]\"\n", x, r.Float64(), r.Float64(), x)
	}
	file := filepath.Join(t.TempDir(), "t.csv")
	write(t, file, text)
	_, trained := train(t, lockstep.Job{File: file, Anomalies: true}, lockstep.Options{})
	m, err := model.Open(trained, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	all, err := m.Predict(map[string]any{"x": 0.1, "v": []float64{0.5, 0.5, 0.1}}, map[string]any{"x": 0.1, "v": []float64{0.5, 0.5, 0.9}})
	if err != nil {
		t.Fatal(err)
	}
	usual, a := all[0].Anomaly, all[1].Anomaly
	named := false
	for _, c := range a.Columns {
		named = named || c.Name == "v" && c.Expected == nil && c.Fraction > 0.2
	}
	if usual.Score > 1.5 || a.Score < 5 || !named {
		t.Errorf("a usual row has %+v, and one whose last element contradicts x %+v", usual, a)
	}
}
