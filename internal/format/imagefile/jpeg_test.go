package imagefile

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEveryGoRefusesTheSameSubsampling(t *testing.T) {
	file, err := os.ReadFile("testdata/saved/444.jpg")
	if err != nil {
		t.Fatal(err)
	}
	file = slices.Insert(file, 2, 0xff, 0, 7, 0xff, 0xd0) // stray bytes
	frame := jpegFrame(file)

	factors := []byte{0x11, 0x12, 0x14, 0x21, 0x22, 0x24, 0x41, 0x42, 0x44}
	accepted := 0
	for i := range 9 * 9 * 9 {
		frame[7], frame[10], frame[13] = factors[i%9], factors[i/9%9], factors[i/81]
		_, err := Decode(file, Rules{})
		refused := err != nil && strings.Contains(err.Error(), "subsampling ratio")
		if refused != (checkSubsampling(file) != nil) {
			t.Errorf("components %x: checkSubsampling disagrees with the decoder: %v", frame[6:], err)
		}
		if !refused {
			accepted++
		}
	}

	if accepted != 18 {
		t.Errorf("%d combinations are accepted, but Go 1.26 accepts 18", accepted)
	}
}
