package encoder

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestResize(t *testing.T) {
	src := []byte{10, 20, 30, 40, 50, 60, 70, 80, 90, 100, 110, 120, 130, 140, 150, 160}
	for _, c := range []struct {
		name   string
		box    resizer
		tw, th int
		want   []byte
	}{
		{"same", resizer{src, 4, 0, 0, 4, 4}, 4, 4, src},
		{"box", resizer{src, 4, 1, 2, 2, 2}, 2, 2, []byte{100, 110, 140, 150}},
		// Weights 3, 3 and 1 sevenths of the nearest three pixels, both ways.
		{"half", resizer{src, 4, 0, 0, 4, 4}, 2, 2, []byte{46, 62, 108, 124}},
		{"one", resizer{src, 4, 0, 0, 4, 4}, 1, 1, []byte{85}},
		{"double", resizer{src, 4, 0, 0, 2, 1}, 4, 1, []byte{10, 13, 18, 20}},
	} {
		got := make([]byte, c.tw*c.th)
		c.box.to(got, c.tw, c.th)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
	flat := bytes.Repeat([]byte{255}, 7*5)
	for tw := 1; tw < 12; tw++ {
		got := make([]byte, tw*3)
		resizer{flat, 7, 0, 0, 7, 5}.to(got, tw, 3)
		if slices.Min(got) != 255 {
			t.Errorf("white becomes %d at width %d", slices.Min(got), tw)
		}
	}
}

func TestMiddle(t *testing.T) {
	for _, c := range [][8]int{
		{100, 50, 10, 10, 25, 0, 75, 50}, {50, 100, 10, 10, 0, 25, 50, 75},
		{10, 10, 30, 30, 0, 0, 10, 10}, {1, 100, 100, 1, 0, 49, 1, 50},
	} {
		x0, y0, x1, y1 := middle(c[0], c[1], c[2], c[3])
		if got := [4]int{x0, y0, x1, y1}; got != [4]int(c[4:]) {
			t.Errorf("middle of %d x %d for %d x %d: %v, want %v", c[0], c[1], c[2], c[3], got, c[4:])
		}
	}
}
