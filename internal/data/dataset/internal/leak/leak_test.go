package leak

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func either(condition bool, yes, no Cell) Cell {
	if condition {
		return yes
	}
	return no
}

func TestFind(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	fee := func() Cell { return Number(5 + r.Float64()) }
	for _, c := range []struct {
		name, kind string
		cell       func(i int, left bool) Cell
		want       string
	}{
		{"only leavers", "number", func(_ int, left bool) Cell { return either(left, fee(), Missing()) }, "missing values"},
		{"most leavers", "date", func(i int, left bool) Cell { return either(left && i%7 > 0, fee(), Missing()) }, "missing values"},
		{"only stayers", "text", func(_ int, left bool) Cell { return either(left, Missing(), fee()) }, "missing values"},
		{"wrong status", "category", func(i int, left bool) Cell { return either(left != (i == 7), Word("closed"), Word("open")) }, "determines"},
		{"wrong fee", "number", func(i int, left bool) Cell { return either(left != (i == 7), fee(), Number(0)) }, "separates"},
		{"wrong copy", "category", func(i int, left bool) Cell { return Word(fmt.Sprint(left != (i == 7))) }, "copy"},
		{"unrelated gaps", "number", func(int, bool) Cell { return either(r.IntN(2) == 0, fee(), Missing()) }, ""},
		{"strong predictor", "category", func(_ int, left bool) Cell { return Word(fmt.Sprint(left != (r.IntN(20) == 0))) }, ""},
		{"constant", "number", func(int, bool) Cell { return Number(0) }, ""},
		{"empty", "number", func(int, bool) Cell { return Missing() }, ""},
		{"unique", "category", func(i int, _ bool) Cell { return Word(fmt.Sprint(i)) }, ""},
	} {
		for _, size := range []struct{ rows, perLeaver int }{{600, 3}, {1000, 50}, {60_000, 2000}} {
			var s Sample
			for i := range size.rows {
				left := i%size.perLeaver == 0
				cells := []Cell{c.cell(i, left), Word(fmt.Sprint(left))}
				s.Add(int64(i), cells[1], 2, func(at int) Cell { return cells[at] })
			}

			got := s.Find([]Column{{At: 0, Name: "x", Type: c.kind}}, []Column{{At: 1, Name: "y", Type: "category"}})
			if len(got) != min(len(c.want), 1) || !strings.Contains(fmt.Sprint(got), c.want) {
				t.Errorf("%s, %+v: %v, want %q", c.name, size, got, c.want)
			}
		}
	}
}

// Half of the rows are in each class, so that only the 99 % rule limits the exceptions.
func TestALeakHasExceptionsInOnePercentOfTheRows(t *testing.T) {
	const rows = 2000
	for _, c := range []struct {
		name, kind string
		cell       func(i int, left bool) Cell
		allowed    int
	}{
		{"copy", "category", func(_ int, left bool) Cell { return Word(fmt.Sprint(left)) }, 20},
		{"status", "category", func(_ int, left bool) Cell { return either(left, Word("closed"), Word("open")) }, 19}, // of 1,998 repeats
		{"range", "number", func(i int, left bool) Cell { return either(left, Number(float64(1+i)), Number(float64(-i))) }, 20},
		{"gaps", "text", func(i int, left bool) Cell { return either(left, Word(fmt.Sprint(i)), Missing()) }, 20},
		{"word", "text", func(i int, left bool) Cell { return either(left, Text(fmt.Sprint("refund ", i)), Text(fmt.Sprint(i))) }, 20},
	} {
		for exceptions, want := range map[int]int{0: 1, c.allowed: 1, c.allowed + 2: 0, 3 * c.allowed: 0} {
			var s Sample
			for i := range rows {
				left := i%2 == 0
				wrong := i >= rows-exceptions
				cells := []Cell{c.cell(i, left != wrong), Number(float64(i % 7)), Word(fmt.Sprint(left))}
				s.Add(int64(i), cells[2], len(cells), func(at int) Cell { return cells[at] })
			}

			got := s.Find([]Column{{At: 0, Name: "x", Type: c.kind}, {At: 1, Name: "other", Type: "number"}}, []Column{{At: 2, Name: "y", Type: "category"}})
			if len(got) != want {
				t.Errorf("%s with %d exceptions: %v, want %d findings", c.name, exceptions, got, want)
			}
		}
	}
}

func TestASumHasExceptionsInOnePercentOfTheRows(t *testing.T) {
	for exceptions, want := range map[int]int{0: 1, 19: 1, 21: 0} {
		r := rand.New(rand.NewPCG(1, 2))
		var s Sample
		for i := range 2000 {
			a, b := 1+r.Float64(), 1+r.Float64()
			cells := []Cell{Number(a), Number(b), either(i < exceptions, Number(a), Number(a+b))}
			s.Add(int64(i), cells[2], len(cells), func(at int) Cell { return cells[at] })
		}

		got := s.Find([]Column{{At: 0, Name: "a", Type: "number"}, {At: 1, Name: "b", Type: "number"}}, []Column{{At: 2, Name: "y", Type: "number"}})
		if len(got) != want {
			t.Errorf("with %d exceptions: %v, want %d findings", exceptions, got, want)
		}
	}
}
