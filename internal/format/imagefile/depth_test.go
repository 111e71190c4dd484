package imagefile

import (
	"bytes"
	"errors"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"testing"

	"golang.org/x/image/tiff"
)

func TestBitDepth(t *testing.T) {
	gray := image.NewGray16(image.Rect(0, 0, 40, 40))
	for x, v := range []uint16{0x010, 0x830, 0x420, 0xffff} { // the last is a hot pixel
		gray.SetGray16(x, 0, color.Gray16{v})
	}
	rgb := image.NewRGBA64(gray.Rect)
	draw.Draw(rgb, rgb.Rect, gray, image.Point{}, draw.Src)
	var files [4]bytes.Buffer
	if err := errors.Join(png.Encode(&files[0], gray), png.Encode(&files[1], rgb), tiff.Encode(&files[2], gray, nil)); err != nil {
		t.Fatal(err)
	}
	files[3].WriteString("P5 40 40 65535\n" + string(gray.Pix))

	for i := range files {
		for depth, want := range map[int][]byte{0: {0, 8, 4, 255}, 16: {0, 8, 4, 255}, 12: {1, 0x83, 0x42, 255}, 8: {16, 255, 255, 255}} {
			got, err := Decode(files[i].Bytes(), Rules{BitDepth: depth})
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.HasPrefix(got.RGB[1], want) || got.Bits != 12 || !bytes.HasPrefix(Of(gray, Rules{BitDepth: depth}).RGB[1], want) {
				t.Errorf("file %d at depth %d: pixels %v of %d bits, want %v of 12", i, depth, got.RGB[1][:4], got.Bits, want)
			}
		}
	}
}
