package imagefile

import (
	"bytes"
	"image"
	"image/jpeg"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// baselineAgrees reports whether decodeBaseline takes a file, and fails the test if image/jpeg gives anything else for it.
func baselineAgrees(t *testing.T, file []byte) bool {
	size, err := jpeg.DecodeConfig(bytes.NewReader(file))
	if pixels := size.Width * size.Height; err != nil || pixels == 0 || pixels > 1<<20 {
		return false
	}
	got := decodeBaseline(file)
	if got == nil {
		return false
	}

	if want, err := jpeg.Decode(bytes.NewReader(file)); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("image/jpeg gives another image, and the error %v, for %.2000x", err, file)
	}
	return true
}

// baselineFiles returns JPEGs of libjpeg, from testdata/baseline/write.py, and random ones.
func baselineFiles(tb testing.TB) (all [][]byte) {
	names, _ := filepath.Glob("testdata/baseline/*.jpg") // the pattern is valid
	for _, name := range names {
		file, err := os.ReadFile(name)
		if err != nil {
			tb.Fatal(err)
		}
		all = append(all, file)
	}

	random := rand.New(rand.NewPCG(1, 2))
	for quality := 1; quality <= 100; quality += 11 {
		img := image.NewRGBA(image.Rect(0, 0, 1+random.IntN(40), 1+random.IntN(40)))
		for i := range img.Pix {
			img.Pix[i] = byte(random.Uint32())
		}
		var file bytes.Buffer
		if err := jpeg.Encode(&file, img, &jpeg.Options{Quality: quality}); err != nil {
			tb.Fatal(err)
		}
		all = append(all, file.Bytes())
	}
	return all
}

func TestBaselinePixelsAreThoseOfTheLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for i, file := range baselineFiles(t) {
		if !baselineAgrees(t, file) {
			t.Errorf("file %d is declined", i)
		}
		for range 500 {
			damaged := bytes.Clone(file)
			damaged[random.IntN(len(file))] ^= byte(1 + random.IntN(1<<random.IntN(9)))
			baselineAgrees(t, damaged)
		}
		if baselineAgrees(t, file[:random.IntN(len(file))]) {
			t.Errorf("a part of file %d is taken", i)
		}
	}
}

func FuzzBaseline(f *testing.F) {
	for _, file := range baselineFiles(f) {
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file []byte) { baselineAgrees(t, file) })
}
