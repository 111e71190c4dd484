package sums

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// find returns the sums among lines of fields with commas between them. Rows count from 0.
func find(lines []string) Result {
	f := NewFinder(strings.Count(lines[0], ",") + 1)
	for i, line := range lines {
		fields := strings.Split(line, ",")
		values := make([]Number, len(fields))
		for at, field := range fields {
			v, err := strconv.ParseFloat(field, 64)
			if err != nil {
				v = math.NaN()
			}
			values[at] = Number{v, v}
		}
		f.Add(int64(i), i, fields, values)
	}
	return f.Result()
}

// ledger returns groups of 1 to 12 rows with their subtotals, a total of every three groups, and one of all.
func ledger(r *rand.Rand, format string) (lines []string, sums []int64) {
	var open [3]int
	end := func(level int) {
		sums = append(sums, int64(len(lines)))
		lines, open[level] = append(lines, fmt.Sprintf(format, len(lines), float64(open[level])/100)), 0
	}
	for group := range 9 {
		for range 1 + r.IntN(12) {
			cents := r.IntN(50_000) - 2000
			lines = append(lines, fmt.Sprintf("g%d,%d,%.2f", group, 1+r.IntN(3), float64(cents)/100))
			open = [3]int{open[0] + cents, open[1] + cents, open[2] + cents}
		}
		if end(0); group%3 == 2 {
			end(1)
		}
	}
	end(2)
	return lines, sums
}

func TestSubtotalsOfAllLevels(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		lines, want := ledger(r, "小計 %d,,%.2f")
		if got := find(lines); !slices.Equal(got.Rows, want) || got.Column != 2 || got.Category {
			t.Fatalf("got %+v, want %v in\n%s", got, want, strings.Join(lines, "\n"))
		}
	}
}

func TestCompleteSums(t *testing.T) {
	var named, alike []string
	for i := range 6 {
		rows := []string{"a,101.5", "b,220.25", "c,97.5", "d,130"}
		named = append(append(named, rows...), fmt.Sprintf("all of %d,549.25", i))
		alike = append(append(alike, rows...), "all,549.25")
	}
	if got := find(named); len(got.Rows) != 6 || got.Category {
		t.Errorf("sums with their own labels: %+v", got)
	}
	if got := find(alike); len(got.Rows) != 6 || !got.Category {
		t.Errorf("sums with one label: %+v", got)
	}
}

func TestChanceIsNoSum(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	last := 1.5
	repeating := func(next func() float64) func(int) float64 {
		return func(int) float64 {
			if r.IntN(4) == 0 {
				last = next()
			}
			return last
		}
	}
	for name, draw := range map[string]func(i int) float64{
		"row numbers": func(i int) float64 { return float64(i + 1) },
		"constant":    func(int) float64 { return 19.99 },
		"doubling":    func(i int) float64 { return math.Ldexp(1, i) },
		"Fibonacci":   func(i int) float64 { return math.Round(math.Pow(math.Phi, float64(i+2)) / math.Sqrt(5)) },
		"counts":      func(int) float64 { return float64(r.IntN(4)) },
		"sparse":      func(int) float64 { return float64(max(r.IntN(30)-26, 0)) },
		"round":       func(int) float64 { return float64(50 * r.IntN(8)) },
		"runs":        repeating(func() float64 { return math.Round(1e4*r.NormFloat64()) / 100 }),
		"fees":        func(int) float64 { return []float64{12345.67, 0.35, 1.2}[r.IntN(3)] },
		"signed":      func(int) float64 { return math.Round(100*r.NormFloat64()) / 100 },
		"long tail":   func(int) float64 { return math.Round(100*math.Exp(2*r.NormFloat64())) / 100 },
	} {
		*r, last = *rand.New(rand.NewPCG(3, 4)), 1.5 // the order of a map varies
		for range 300 {
			lines, labels := make([]string, 3+r.IntN(60)), []string{"a", "b", "c", "d", "e", ""}
			for i := range lines {
				lines[i] = fmt.Sprintf("%s,%v,%v", labels[r.IntN(6)], draw(i), r.IntN(100))
			}
			if got := find(lines); got.Rows != nil {
				t.Errorf("%s: got %+v in %q", name, got, lines)
				break
			}
		}
	}
}

func TestOrdersAreNoSums(t *testing.T) {
	const one, three = "a,1,129.99,77.45,154.69", "b,3,389.97,232.35,464.07"
	later := slices.Repeat([]string{"c,2,259.98,154.9,309.38"}, 5)
	for name, lines := range map[string][]string{
		"one price":     {one, one, one, three},
		"a fraction":    {"a,129.99", "b,259.98", "c,259.98", "d,649.95"},
		"a fee twice":   {",12345.67", ",0.35", "a,0.35", "e,12345.67", "d,1.2", "b,1.2"},
		"lacking field": append([]string{one, one, one, three[1:]}, later...),
		"proportional":  append([]string{"a,101.51,203.02,304.53", "b,220.25,440.5,660.75", "c,97.53,195.06,292.59", "d,419.29,838.58,1257.87"}, slices.Repeat([]string{"e,1,2,3"}, 5)...),
		"sparse":        append([]string{"a,101.51", "b,0", "c,220.25", "d,97.53", "e,419.29"}, slices.Repeat([]string{"f,0"}, 5)...),
	} {
		if got := find(lines); got.Rows != nil {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestIndependentColumnsAndRemarks(t *testing.T) {
	lines := []string{"a,310.02,340.2,71.3", "b,101.51,13.07,88.14", "c,220.25,52.11,60.05", "d,97.53,8.93,41.72", "all,729.31,414.31,261.21"}
	lines = append(lines, slices.Repeat([]string{"e,1,2,3"}, 5)...)
	if got := find(lines); !slices.Equal(got.Rows, []int64{4}) {
		t.Errorf("three columns: %+v", got)
	}
	lines = append([]string{"a,101.51", "b,220.25", "c,97.53", "all,419.29"}, slices.Repeat([]string{"remark,"}, 5)...)
	if got := find(lines); !slices.Equal(got.Rows, []int64{3}) || !got.Footer {
		t.Errorf("above remarks: %+v", got)
	}
}

func TestLabelAfterADate(t *testing.T) {
	var lines []string
	for i, row := range slices.Repeat([]string{"purchase,101.5", "purchase,220.25", "purchase,97.5", "purchase,130", "payment,549.25"}, 6) {
		lines = append(lines, fmt.Sprintf("2024-01-%02d,%s", i+1, row))
	}
	if got := find(lines); len(got.Rows) != 6 || !got.Category {
		t.Errorf("got %+v", got)
	}
}

// The search takes a fraction of a second if its cost is linear in the number of columns, and over a minute if it is
// quadratic. The limit lies far from both, so that a busy machine does not fail the test.
func TestWideTableTakesLinearTime(t *testing.T) {
	const columns, limit = 500_000, 20 * time.Second
	line := strings.Repeat("7,", columns-1) + "7"

	began := time.Now()
	if got := find([]string{line}); got.Rows != nil {
		t.Errorf("got the sums %v in a table of one row", got.Rows)
	}
	if took := time.Since(began); took > limit {
		t.Errorf("%d columns took %s", columns, took)
	}
}
