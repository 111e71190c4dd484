package cell

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// column reads fields as a column of its own.
func column(fields []string, decimal, expected string) (string, error) {
	var n, all Numbers
	for _, f := range fields {
		all.See(f)
	}
	var out []string
	for _, f := range fields {
		v, err := n.Read(f)
		if errors.Is(err, ErrDoubt) {
			all.Settle(decimal, []Numbers{all}, expected)
			n.Comma, n.Fixed = all.Comma, all.Fixed
			v, err = n.Read(f)
		}
		if err != nil {
			return "", fmt.Errorf("%s %w", f, err)
		}
		out = append(out, strconv.FormatFloat(v, 'g', -1, 64))
	}
	return strings.TrimSpace(strings.Join(out, " ") + " " + n.Unit), nil
}

func TestNumbers(t *testing.T) {
	for _, c := range []struct{ fields, want string }{
		{"1|2.5|-3|1e3|.5|+7", "1 2.5 -3 1000 0.5 7"},
		{"3,3|16,5|11", "3.3 16.5 11"},
		{"3.527|1.691|812", "3.527 is ambiguous, because its separator may mark decimals or thousands"},
		{"3,527|1,691|812", "3,527 is ambiguous, because its separator may mark decimals or thousands"},
		{"3.527|812|0.25", "3.527 812 0.25"},
		{"3.527|812|1.234,5", "3527 812 1234.5"},
		{"3.527|812|1.000.000", "3527 812 1e+06"},
		{"3,527|812|12.5", "3527 812 12.5"},
		{"3.527|2048|812", "3.527 2048 812"},
		{"3,527|2048", "3.527 2048"},
		{"1.250|2.125", "1.25 2.125"},
		{"1,234.50|12,34,567", "1234.5 1.234567e+06"},
		{"1 234,5|2\u00a0345\u00a0678|1\u202f000", "1234.5 2.345678e+06 1000"},
		{"1'234.5|12’000", "1234.5 12000"},
		{"$1,250.50|$812|-$3", "1250.5 812 -3 $"},
		{"12,5 €|EUR 3", "EUR 3 has a different unit than other numbers in the column"},
		{"12 %|3%", "12 3 %"},
		{"0 days 00:51:02|3 days|-1 days +23:59:58.750000|-2 days|1 day", "3062 259200 -1.25 -172800 86400"}, {"3 days ago", "3 days ago is not a number"},
		{"−5|１２.５", "-5 12.5"},
		{"12.5|3,5", "3,5 has a different decimal separator than other numbers in the column"},
		{"3,5|12.5", "12.5 has a different decimal separator than other numbers in the column"},
		{"12.5|1e999", "1e999 is too large"},
		{"5 %|0.05", "0.05 has a different unit than other numbers in the column"}, {"5|5%", "5% has a different unit than other numbers in the column"}, {"0|5%|0", "0 5 0 %"},
		{"1,5,3", "1,5,3 is not a number"}, {"1,23", "1.23"}, {"1,", "1, is not a number"}, {"1.2.3", "1.2.3 is not a number"},
		{"2024_01", "2024_01 is not a number"}, {"2024-01-05", "2024-01-05 is not a number"}, {"(5)|(1,250.5)|7.5-|($3.5)", "-5 -1250.5 -7.5 -3.5 $"}, {"(-5)", "(-5) is not a number"}, {"(5", "(5 is not a number"}, {"()", "() is not a number"}, {"1-2-", "1-2- is not a number"}, {"about 5", "about 5 is not a number"},
		{"$(12.50)|$-|$ -|$ 1,200.00", "-12.5 0 0 1200 $"}, {"-   €|(3,5) €|12,- €", "0 -3.5 12 €"}, {"R$ 12,50|-R$ 3|R$ -3", "12.5 -3 -3 R$"}, {"CHF 12.-", "12 CHF"},
		{"R$ 1|US$ 1", "US$ 1 has a different unit than other numbers in the column"}, {"$1,250|$812", "$1,250 is ambiguous, because its separator may mark decimals or thousands"},
		{"-%", "-% is not a number"}, {"$", "$ is not a number"}, {"($)", "($) is not a number"}, {"-$(5)", "-$(5) is not a number"}, {"PRICE$5", "PRICE$5 is not a number"},
		{"5 kg", "5 kg is not a number"}, {"-", "- is not a number"}, {"", " is not a number"}, {".", ". is not a number"}, {"%", "% is not a number"},
	} {
		got, err := column(strings.Split(c.fields, "|"), "", "")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.fields, got, c.want)
		}
	}
}

func TestSettle(t *testing.T) {
	for _, c := range []struct{ fields, decimal, expected, want string }{
		{"3.527|812", ",", "", "3527 812"},
		{"3.527|812", ".", ",", "3.527 812"},
		{"3,527|812", ",", "", "3.527 812"},
		{"3.527", "", ",", "3527"},
		{"3.527", "", NoDecimals, "3.527 is ambiguous, because its separator may mark decimals or thousands"},
		{"3.527|812", "", ".", "3.527 812"},
		{"12.5", ",", ",", "12.5"},
	} {
		got, err := column(strings.Split(c.fields, "|"), c.decimal, c.expected)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s with %q and %q: %s, want %s", c.fields, c.decimal, c.expected, got, c.want)
		}
	}
	table := []Numbers{{}, {}}
	table[0].See("3.527")
	table[1].See("0,5")
	if table[0].Settle("", table, ""); !table[0].Comma || !table[0].Fixed {
		t.Error("3.527 is not 3527 beside a column with decimal commas")
	}
}

// The numbers that Go reads are read as Go reads them, to the last bit.
func TestPlainNumbers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		s := strconv.FormatFloat(random.NormFloat64()*1000, "fge"[random.IntN(3)], random.IntN(18)-1, 64)
		if random.IntN(4) == 0 {
			s = strconv.Itoa(random.IntN(1 << 30))
		}
		want, err := strconv.ParseFloat(s, 64)
		n := Numbers{Fixed: true}
		got, gotErr := n.Read(s)
		if err != nil || gotErr != nil || got != want {
			t.Fatalf("%s: %v %v, Go reads %v", s, got, gotErr, want)
		}
		v, f, ok := plain(s)
		if ok {
			m, err := meaningsOf(s)
			if m.point != v || err != nil || m.form&^(sawLarge|sawSmall) != f&^(sawLarge|sawSmall) {
				t.Fatalf("%s: %v of form %b, but %v of form %b by way of any notation: %v", s, v, f, m.point, m.form, err)
			}
		}
	}
}

func FuzzNumbers(f *testing.F) {
	f.Add("1.234,5", "12 %")
	f.Fuzz(func(t *testing.T, a, b string) {
		_, _ = column([]string{a, b}, "", "") // must neither panic nor go on for ever
	})
}
