package imagefile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
)

// encoded returns an image as a PNG file.
func encoded(tb testing.TB, img image.Image) []byte {
	tb.Helper()
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// Pixels of 16 bits keep their high byte.
func TestDeepColours(t *testing.T) {
	opaque, half := image.NewRGBA64(image.Rect(0, 0, 1, 1)), image.NewNRGBA64(image.Rect(0, 0, 1, 1))
	opaque.SetRGBA64(0, 0, color.RGBA64{0x12ff, 0x3400, 0xfe80, 0xffff})
	half.SetNRGBA64(0, 0, color.NRGBA64{0xffff, 0x8080, 0, 0x8080})
	for _, c := range []struct {
		img  image.Image
		want []byte
	}{{opaque, []byte{0x12, 0x34, 0xfe}}, {half, []byte{255, 191, 127}}} {
		p, err := Decode(encoded(t, c.img), white)
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.Concat(p.RGB[0], p.RGB[1], p.RGB[2]); !bytes.Equal(got, c.want) {
			t.Errorf("%v, want %v", got, c.want)
		}
	}
}

// exifOf returns EXIF data: a directory with other entries around the orientation.
func exifOf(order binary.AppendByteOrder, orientation uint16) []byte {
	b := []byte("II*\x00")
	if order.String() == binary.BigEndian.String() {
		b = []byte("MM\x00*")
	}
	b = order.AppendUint16(order.AppendUint32(b, 8), 3)
	for _, tag := range []uint16{0x10f, 0x112, 0x131} {
		b = order.AppendUint32(order.AppendUint16(order.AppendUint16(b, tag), 3), 1)
		b = order.AppendUint16(order.AppendUint16(b, orientation), 0)
	}
	return order.AppendUint32(b, 0)
}

// turned returns a JPEG or PNG file with an orientation.
func turned(data []byte, exif []byte) []byte {
	if data[0] == 0xff {
		segment := append([]byte{0xff, 0xe1}, binary.BigEndian.AppendUint16(nil, uint16(len(exif)+8))...)
		return slices.Concat(data[:2], segment, []byte("Exif\x00\x00"), exif, data[2:])
	}
	const header = 8 + 25 // of a PNG
	body := append([]byte("eXIf"), exif...)
	chunk := append(binary.BigEndian.AppendUint32(nil, uint32(len(exif))), body...)
	return slices.Concat(data[:header], binary.BigEndian.AppendUint32(chunk, crc32.ChecksumIEEE(body)), data[header:])
}

// An image that is stored turned or mirrored and says so is read as if it were stored upright.
func TestOrientation(t *testing.T) {
	source := rand.New(rand.NewPCG(1, 2))
	// Where the stored pixel (x, y) of w x h is seen.
	seen := []func(x, y, w, h int) (int, int){
		1: func(x, y, _, _ int) (int, int) { return x, y },
		2: func(x, y, w, _ int) (int, int) { return w - 1 - x, y },
		3: func(x, y, w, h int) (int, int) { return w - 1 - x, h - 1 - y },
		4: func(x, y, _, h int) (int, int) { return x, h - 1 - y },
		5: func(x, y, _, _ int) (int, int) { return y, x },
		6: func(x, y, _, h int) (int, int) { return h - 1 - y, x },
		7: func(x, y, w, h int) (int, int) { return h - 1 - y, w - 1 - x },
		8: func(x, y, w, _ int) (int, int) { return y, w - 1 - x },
	}
	for n := range 200 {
		w, h, o := 1+source.IntN(9), 1+source.IntN(9), 1+n%8
		img := image.NewGray(image.Rect(0, 0, w, h))
		for i := range img.Pix {
			img.Pix[i] = uint8(source.Uint32())
		}
		order := []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian}[source.IntN(2)]
		p, err := Decode(turned(encoded(t, img), exifOf(order, uint16(o))), white)
		if err != nil {
			t.Fatal(err)
		}
		for y := range h {
			for x := range w {
				if sx, sy := seen[o](x, y, w, h); p.RGB[2][sy*p.Width+sx] != img.Pix[y*w+x] {
					t.Fatalf("orientation %d of %d x %d: the stored pixel (%d, %d) is not at (%d, %d)", o, w, h, x, y, sx, sy)
				}
			}
		}
	}
}

// A damaged note of the orientation does not spoil an image.
func TestDamagedOrientation(t *testing.T) {
	var b bytes.Buffer
	if err := jpeg.Encode(&b, image.NewGray(image.Rect(0, 0, 3, 2)), nil); err != nil {
		t.Fatal(err)
	}
	good := exifOf(binary.BigEndian, 6)
	for _, exif := range [][]byte{nil, good[:7], good[:9], good[:20], exifOf(binary.LittleEndian, 0), exifOf(binary.LittleEndian, 9),
		append([]byte("II*\x00\xff\xff\xff\xff"), good[8:]...)} {
		if p, err := Decode(turned(b.Bytes(), exif), white); err != nil || p.Turned || p.Width != 3 {
			t.Errorf("% x: %v, %+v", exif, err, p)
		}
	}
}

func TestRefusedPictures(t *testing.T) {
	small := encoded(t, image.NewGray(image.Rect(0, 0, 4, 4)))
	sized := func(w, h uint32) []byte { // the small image, with another size in its header
		ihdr := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte("IHDR"), w), h)
		ihdr = append(ihdr, small[24:29]...)
		return slices.Concat(small[:12], ihdr, binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(ihdr)), small[33:])
	}
	for want, data := range map[string][]byte{
		"is empty; copy it again":                                                          nil,
		`is not an image \(it begins with "<!DOCTYPE html>`:                                []byte("<!DOCTYPE html><title>404</title>"),
		"format HEIC.*JPEG or PNG":                                                         []byte("\x00\x00\x00\x18ftypheic\x00\x00\x00\x00"),
		"is a truncated PNG file; copy it again":                                           small[:50],
		"cannot be decoded as PNG: flate: corrupt input":                                   slices.Concat(small[:45], []byte("!!!!"), small[49:]),
		" 60000 x 60000 .*limit.* 67108864 .*scale":                                        sized(60000, 60000),
		fmt.Sprintf("declares 5000 x 5000 pixels, which %d bytes cannot hold", len(small)): sized(5000, 5000),
	} {
		if _, err := Decode(data, white); err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// A JPEG of every size and kind of colour decodes near what was encoded.
func TestJPEG(t *testing.T) {
	for _, w := range []int{1, 2, 3, 8, 17, 32} {
		for _, ratio := range []image.YCbCrSubsampleRatio{image.YCbCrSubsampleRatio420, image.YCbCrSubsampleRatio422, image.YCbCrSubsampleRatio444} {
			src := image.NewYCbCr(image.Rect(0, 0, w, w+1), ratio)
			for i := range src.Y {
				src.Y[i] = 100
			}
			for i := range src.Cb {
				src.Cb[i], src.Cr[i] = 90, 160
			}
			p := Of(src, white)
			r, g, b := color.YCbCrToRGB(100, 90, 160)
			if p.Width != w || p.Height != w+1 || p.RGB[0][len(p.RGB[0])-1] != r || slices.Max(p.RGB[1]) != g || slices.Min(p.RGB[2]) != b {
				t.Errorf("%d wide, %v: %d x %d", w, ratio, p.Width, p.Height)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, name := range []string{"turned5.jpg", "palette-clear.png", "clear.gif", "moving-clear.webp", "lossy.webp", "bits.bmp", "fax.tif", "colour.ppm"} {
		f.Add(savedFile(f, name))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := Decode(data, white)
		if err == nil && (p.Width*p.Height != len(p.RGB[0]) || p.Kind != kindOf(data).name) {
			t.Errorf("%s: %d x %d pixels in %d bytes", p.Kind, p.Width, p.Height, len(p.RGB[0]))
		}
	})
}

func BenchmarkDecode(b *testing.B) {
	img := image.NewRGBA(image.Rect(0, 0, 4000, 3000))
	for i := range img.Pix {
		img.Pix[i] = byte(i/97) | byte(i%4/3*255)
	}
	var data bytes.Buffer
	if err := jpeg.Encode(&data, img, nil); err != nil {
		b.Fatal(err)
	}
	for name, file := range map[string][]byte{"jpeg": data.Bytes(), "turned": turned(data.Bytes(), exifOf(binary.LittleEndian, 6)), "png": encoded(b, img)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := Decode(file, white); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
