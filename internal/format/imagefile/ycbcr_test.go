package imagefile

import (
	"bytes"
	"image/color"
	"testing"
)

func TestRowToRGBIsThatOfTheStandardLibrary(t *testing.T) {
	var y, r, g, b [256]byte
	for i := range y {
		y[i] = byte(i)
	}
	for cb := range 256 {
		for cr := cb % 3; cr < 256; cr += 3 {
			rowToRGB(r[:], g[:], b[:], y[:], bytes.Repeat([]byte{byte(cb)}, 256), bytes.Repeat([]byte{byte(cr)}, 256))
			for i := range y {
				if red, green, blue := color.YCbCrToRGB(y[i], byte(cb), byte(cr)); r[i] != red || g[i] != green || b[i] != blue {
					t.Fatalf("YCbCr %d %d %d: got %d %d %d, want %d %d %d", i, cb, cr, r[i], g[i], b[i], red, green, blue)
				}
			}
		}
	}
}
