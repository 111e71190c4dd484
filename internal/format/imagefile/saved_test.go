package imagefile

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// white holds the options by which images are read unless a job says otherwise.
var white = Rules{Background: 255}

// view holds the pixels that Pillow reads from a file of testdata/saved.
type view struct {
	name          string
	width, height int
	pixels        []byte
}

func views(t *testing.T) []view {
	t.Helper()
	archive, err := zip.OpenReader("testdata/saved.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	var all []view
	for _, f := range archive.File {
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, view{f.Name, int(binary.LittleEndian.Uint16(b)), int(binary.LittleEndian.Uint16(b[2:])), b[4:]})
	}
	return all
}

func savedFile(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", "saved", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// Every file shows what Pillow sees in it. Pixels of JPEG may differ a little, since decoders
// round differently.
func TestPicturesAreSeenAsPillowSeesThem(t *testing.T) {
	for _, want := range views(t) {
		got, err := Decode(savedFile(t, want.name), white)
		if err != nil {
			t.Errorf("%s: %v", want.name, err)
			continue
		}
		if got.Width != want.width || got.Height != want.height {
			t.Errorf("%s: %d x %d pixels, want %d x %d", want.name, got.Width, got.Height, want.width, want.height)
			continue
		}
		most := 0
		for i, v := range want.pixels {
			d := int(v) - int(got.RGB[i%3][i/3])
			most = max(most, d, -d)
		}
		allowed := 0
		if strings.HasSuffix(want.name, ".jpg") {
			allowed = 3
		}
		if most > allowed {
			t.Errorf("%s: a pixel differs by %d from what Pillow sees", want.name, most)
		}
		if turned := strings.HasPrefix(want.name, "turned"); got.Turned != turned {
			t.Errorf("%s: turned is %v", want.name, got.Turned)
		}
		if clear := strings.Contains(want.name, "clear"); got.Transparent != clear {
			t.Errorf("%s: transparent is %v", want.name, got.Transparent)
		}
	}
}

// The pixels are the same bits on every machine: training compares checksums of them.
func TestPixelsAreTheseBits(t *testing.T) {
	h := sha256.New()
	for _, v := range views(t) {
		for _, rules := range []Rules{white, {}, {Stored: true}} {
			p, err := Decode(savedFile(t, v.name), rules)
			if err != nil {
				t.Fatal(err)
			}
			for _, plane := range p.RGB {
				h.Write(plane)
			}
		}
	}
	const want = "c6982230d69c84912a601a0f9eab10ba28507aa1473dd260575fccdf8aa2d8fc"
	if got := hex.EncodeToString(h.Sum(nil)); got != want {
		t.Errorf("pixels have sha256 %s, want %s; other pixels need a new edition (internal/base/buildinfo)", got, want)
	}
}
