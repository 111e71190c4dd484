package imagefile

import (
	"bytes"
	"image"
	"image/jpeg"
	"math"
	"math/rand/v2"
	"testing"
)

// BenchmarkPhoto decodes a JPEG of 12 megapixels and about 3 MB, and resizes it to 224 x 224.
func BenchmarkPhoto(b *testing.B) {
	photo := image.NewRGBA(image.Rect(0, 0, 4000, 3000))
	noise := rand.New(rand.NewPCG(1, 2))
	for i := range photo.Pix {
		photo.Pix[i] = byte(120 + int(90*math.Sin(float64(i%photo.Stride)/float64(90+i%4*30))) + noise.IntN(24))
	}
	var file bytes.Buffer
	if err := jpeg.Encode(&file, photo, &jpeg.Options{Quality: 88}); err != nil {
		b.Fatal(err)
	}
	out := make([]byte, 3*224*224)
	b.SetBytes(int64(file.Len()))
	for b.Loop() {
		p, err := Decode(file.Bytes(), Rules{})
		if err != nil {
			b.Fatal(err)
		}
		Resize{Channels: 3, Height: 224, Width: 224, Bicubic: true, CropPct: 0.875}.Encode(out, p)
	}
}
