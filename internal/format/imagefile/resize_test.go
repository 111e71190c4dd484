package imagefile

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestResize(t *testing.T) {
	src := []byte{10, 20, 30, 40, 50, 60, 70, 80, 90, 100, 110, 120, 130, 140, 150, 160}
	for _, c := range []struct {
		name   string
		box    [4]int // x, y, width, height
		tw, th int
		want   []byte
	}{
		{"same", [4]int{0, 0, 4, 4}, 4, 4, src},
		{"box", [4]int{1, 2, 2, 2}, 2, 2, []byte{100, 110, 140, 150}},
		// Weights 3, 3 and 1 sevenths of the nearest three pixels, both ways.
		{"half", [4]int{0, 0, 4, 4}, 2, 2, []byte{46, 62, 108, 124}},
		{"one", [4]int{0, 0, 4, 4}, 1, 1, []byte{85}},
		{"double", [4]int{0, 0, 2, 1}, 4, 1, []byte{10, 13, 18, 20}},
	} {
		got := make([]byte, c.tw*c.th)
		Resize{}.resizer(4, resampling{c.box[0], c.box[2], c.tw, 0, c.tw}, resampling{c.box[1], c.box[3], c.th, 0, c.th})(got, src)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
	flat := bytes.Repeat([]byte{255}, 7*5)
	for tw := 1; tw < 12; tw++ {
		got := make([]byte, tw*3)
		Resize{Bicubic: tw%2 == 0}.resizer(7, resampling{0, 7, tw, 0, tw}, resampling{0, 5, 3, 0, 3})(got, flat)
		if slices.Min(got) != 255 {
			t.Errorf("white becomes %d at width %d", slices.Min(got), tw)
		}
	}
}

func TestPixelsAreThoseOfPillow(t *testing.T) {
	text, err := os.ReadFile("testdata/pillow.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Width, Height int
		Options       Resize
		Pixels        []byte
	}
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) == 0 {
		t.Fatalf("%d cases: %v", len(cases), err)
	}
	for _, c := range cases {
		src, got := make([]byte, c.Width*c.Height), make([]byte, len(c.Pixels))
		for i := range src {
			src[i] = byte(i*i*31 + i*7)
		}
		c.Options.Encode(got, &Image{Width: c.Width, Height: c.Height, RGB: [3][]byte{src, src, src}})
		if !bytes.Equal(got, c.Pixels) {
			t.Errorf("%d x %d, %+v:\n%v, want\n%v", c.Width, c.Height, c.Options, got, c.Pixels)
		}
	}
}

// Resizing the whole of such an image would take 15 GB.
func TestOnlyTheCropOfAThinImageIsComputed(t *testing.T) {
	src, got := bytes.Repeat([]byte{200}, 1<<18), make([]byte, 224*224)
	o := Resize{Channels: 1, Height: 224, Width: 224, Bicubic: true, CropPct: 0.95}
	o.Encode(got, &Image{Width: 1, Height: len(src), RGB: [3][]byte{src, src, src}})
	if !bytes.Equal(got, src[:len(got)]) {
		t.Error("a plain image does not stay plain")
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
