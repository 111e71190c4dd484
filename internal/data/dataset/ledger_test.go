package dataset

import (
	"encoding/csv"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sale is a row of a ledger.
type sale struct {
	day        time.Time
	shop, item string
	amount     float64
}

// spelling writes the cells of a ledger.
type spelling struct {
	day    func(time.Time) string
	amount func(float64) string
	shop   func(string) string
}

// money writes amounts by patterns for positive and negative numbers and zero, in which # is the number.
func money(thousands, decimal, positive, negative, zero string) func(float64) string {
	return func(v float64) string {
		if v == 0 {
			return zero
		}
		number := strings.Replace(fmt.Sprintf("%.2f", math.Abs(v)), ".", decimal, 1)
		if n := len(number) - len("000.00"); n > 0 {
			number = number[:n] + thousands + number[n:]
		}
		if v < 0 {
			return strings.Replace(negative, "#", number, 1)
		}
		return strings.Replace(positive, "#", number, 1)
	}
}

func amountSpellings() []func(float64) string {
	return []func(float64) string{
		money("", ".", "#", "-#", "0"), money("", ",", "#", "-#", "0"), money(",", ".", " $# ", " $(#)", " $-   "),
		money(",", ".", " # ", " (#)", " -   "), money(".", ",", "R$ #", "-R$ #", "R$ -"), money(".", ",", " # € ", "-# € ", " -   € "),
		money("\u00a0", ",", "# zł", "(#) zł", "- zł"), money("'", ".", "CHF #", "CHF #-", "CHF 0.–"), money(".", ",", "Rp#", "-Rp#", "Rp -"),
		money(",", ".", "MXN #", "MXN (#)", "MXN 0.00"), money("\u202f", ",", "# $US", "−# $US", "0 $US"),
	}
}

// namedDay writes a day by a format of its number, one of these months, and the year of two digits.
func namedDay(format, months string) func(time.Time) string {
	return func(t time.Time) string {
		return fmt.Sprintf(format, t.Day(), strings.Fields(months)[t.Month()-1], t.Year()%100)
	}
}

func daySpellings() []func(time.Time) string {
	all := []func(time.Time) string{
		namedDay("%02d-%s-%d", "janv. févr. mars avr. mai juin juil. août sept. oct. nov. déc."),
		namedDay("%d de %s de 20%d", "enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre"),
		namedDay("%d %s 20%d", "sty lut mar kwi maj cze lip sie wrz paź lis gru"),
		namedDay("%d %s 20%d\u202fг.", "января февраля марта апреля мая июня июля августа сентября октября ноября декабря"),
		func(t time.Time) string { return fmt.Sprint(t.Unix()) },
		func(t time.Time) string { return fmt.Sprint(t.UnixMilli()) },
		func(t time.Time) string { return fmt.Sprint(t.UnixNano()) },
		func(t time.Time) string { return fmt.Sprint(t.Unix()/86400 + 25569) },
	}
	for _, layout := range []string{time.DateOnly, "2.1.2006", "1/2/2006", "02/01/2006", "20060102", "Monday, January 2, 2006"} {
		all = append(all, func(t time.Time) string { return t.Format(layout) })
	}
	return all
}

// randomLedger returns what three shops sold on 40 days of 2024 to 2027.
func randomLedger(random *rand.Rand) (ledger []sale) {
	first := random.IntN(1400)
	for day := range 40 {
		for _, shop := range []string{"Café noir", "Harbour", "North side"} {
			amount := float64(random.IntN(500_000)-100_000) / 100 * float64(min(random.IntN(6), 1))
			ledger = append(ledger, sale{time.Date(2024, 1, 1+first+day, 0, 0, 0, 0, time.UTC), shop, fmt.Sprint("P", random.IntN(30)), amount})
		}
	}
	return ledger
}

// fields returns the header and the rows of a ledger.
func (s spelling) fields(ledger []sale) [][]string {
	rows := [][]string{{"date", "shop", "item", "amount"}}
	for _, r := range ledger {
		rows = append(rows, []string{s.day(r.day), s.shop(r.shop), r.item, s.amount(r.amount)})
	}
	return rows
}

// randomLayout writes rows with some separator, line end, byte order mark and title.
func randomLayout(random *rand.Rand, rows [][]string) []byte {
	var text strings.Builder
	text.WriteString([]string{"", "\ufeff", "Sales\n\n"}[random.IntN(3)])
	w := csv.NewWriter(&text)
	w.Comma, w.UseCRLF = rune(",;\t"[random.IntN(3)]), random.IntN(2) == 0
	_ = w.WriteAll(rows) // to memory
	return []byte(text.String())
}

// ledgerTasks returns the data sections of all tasks that read a ledger.
func ledgerTasks() map[string]object {
	table := object{"format": "table", "train": "t.csv", "columns": object{"date": "date", "shop": "category", "item": "category"}, "normalise": "none", "unknown": "zero"}
	return map[string]object{
		"table":     with(table, object{"target": "amount", "normalise_target": "none"}),
		"split":     with(table, object{"target": "amount", "test": object{"fraction": 0.2, "time": "date"}}),
		"anomalies": table,
		"forecast": {"format": "series", "train": "t.csv", "target": "amount", "time": "date", "by": "shop", "columns": object{"item": "ignore"},
			"window": 7, "horizon": []any{1, 2}, "calendar": "weekday"},
		"weekly forecast": {"format": "series", "train": "t.csv", "target": "amount", "time": "date", "by": "shop", "columns": object{"item": "ignore"},
			"window": 2, "period": "week"},
		"recommendations": {"format": "interactions", "train": "t.csv", "user": "shop", "item": "item", "time": "date", "rating": "amount"},
	}
}

// streamedRecords writes the inputs and targets of all records of a stream.
func streamedRecords(t *testing.T, s *Stream, err error) (records []string) {
	t.Helper()
	if err == nil {
		err = s.Each(t.Context(), func(r *Record) error {
			if r.Err != nil {
				return r.Err
			}
			b := s.NewBatch(1)
			s.Put(b, 0, r)
			records = append(records, fmt.Sprint(b.Inputs, b.Targets))
			return nil
		})
	}
	if err != nil || len(records) == 0 {
		t.Fatalf("%d records: %v", len(records), err)
	}
	return records
}

// Every task trains on the same records however a ledger is written, and a model reads the same new records.
func TestEveryTaskReadsALedgerAlike(t *testing.T) {
	tier.Compute(t)
	t.Parallel()
	days, amounts := daySpellings(), amountSpellings()
	for seed := range tier.Below(tier.CI, 1, tier.Pick(3, len(days))) {
		random := rand.New(rand.NewPCG(1, uint64(seed)))
		ledger := randomLedger(random)
		plain := spelling{func(t time.Time) string { return t.Format(time.DateOnly) }, amounts[0], func(s string) string { return s }}
		other := spelling{days[seed%len(days)], amounts[seed%len(amounts)], func(s string) string {
			return strings.NewReplacer(" ", []string{" ", "\u00a0"}[random.IntN(2)], "é", []string{"é", "e\u0301"}[random.IntN(2)]).Replace(s)
		}}
		rows := other.fields(ledger)
		want := writeFiles(t, map[string][]byte{"t.csv": randomLayout(random, plain.fields(ledger))})
		got := writeFiles(t, map[string][]byte{"t.csv": randomLayout(random, rows)})
		for name, section := range ledgerTasks() {
			t.Run(fmt.Sprint(seed, " ", name, " ", rows[1]), func(t *testing.T) { compareTask(t, section, want, got) })
		}
		t.Run(fmt.Sprint(seed, " ", rows[1]), func(t *testing.T) { checkLedger(t, ledger, rows, got) })
	}
}

// compareTask compares the training records in two folders, and their new records for one model.
func compareTask(t *testing.T, section object, plain, other string) {
	spec, first, _ := build(t, section, plain)
	_, second, _ := build(t, section, other)
	model := first
	if slices.ContainsFunc(second.Fit.Columns, func(c shard.Column) bool { return c.Name == "amount" && cell.IsMeasure(c.Unit) }) {
		model = second // a model of plain numbers refuses 5 zł, as it does 5 kg
	}
	read := func(root string, m *shard.Manifest) []string {
		s, err := StreamSplit(spec, root, m)
		records := streamedRecords(t, s, err)
		s, err = StreamRecords(spec, filepath.Join(root, "t.csv"), model)
		return append(records, streamedRecords(t, s, err)...)
	}
	if want, got := read(plain, first), read(other, second); !slices.Equal(got, want) {
		t.Errorf("%d records, the first %s; want %d, the first %s", len(got), got[0], len(want), want[0])
	}
}

// checkLedger compares what is inferred and read with the ledger itself, and rows that are Go values with the file.
func checkLedger(t *testing.T, ledger []sale, rows [][]string, root string) {
	p, err := Profile(t.Context(), decodeSpec(t, object{"format": "table", "train": "t.csv", "target": "item"}), root)
	if err != nil {
		t.Fatal(err)
	}
	if day, shop, amount := p.Columns[0], p.Columns[1], p.Columns[3]; day.First != ledger[0].day.Format(time.DateOnly) || shop.Distinct != 3 || amount.Type != "number" || amount.Missing > 0 {
		t.Errorf("the columns are %+v", p.Columns)
	}
	spec, m, _ := build(t, ledgerTasks()["table"], root)
	for i, amount := range all(t, open(t, spec, root, m, "")).Targets[0].F32 {
		if amount != float32(ledger[i].amount) {
			t.Fatalf("%q is %v, want %v", rows[i+1][3], amount, ledger[i].amount)
		}
	}
	var values []any
	for _, row := range rows[1:] {
		values = append(values, object{"date": row[0], "shop": row[1], "item": row[2], "amount": row[3]})
	}
	spec, m, _ = build(t, ledgerTasks()["anomalies"], root)
	file, err := StreamRecords(spec, filepath.Join(root, "t.csv"), m)
	want := streamedRecords(t, file, err)
	v, err := NewValues(spec, m)
	if err != nil || !slices.Equal(streamedRecords(t, v.Stream(values...), nil), want) {
		t.Errorf("Go values are read otherwise than the file: %v", err)
	}
}
