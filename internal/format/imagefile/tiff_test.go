package imagefile

import (
	"encoding/binary"
	"strings"
	"testing"
)

func TestPlanarTIFFIsRefusedByName(t *testing.T) {
	for _, c := range []struct {
		samples, colors, configuration uint16
		refused                        bool
	}{{3, 3, 2, true}, {3, 3, 1, false}, {1, 1, 2, false}, {2, 1, 2, false}} {
		// One pixel. The bytes at offset 8 are both its samples and their bits.
		file, _ := binary.Append([]byte("II*\x00\x0e\x00\x00\x00\x08\x00\x08\x00\x08\x00\x08\x00"), binary.LittleEndian, [][6]uint16{
			{0x100, 3, 1, 0, 1}, {0x101, 3, 1, 0, 1}, {0x102, 3, c.colors, 0, 8}, {0x106, 3, 1, 0, min(c.colors, 2)},
			{0x111, 3, 1, 0, 8}, {0x115, 3, 1, 0, c.samples}, {0x117, 3, 1, 0, c.colors}, {0x11c, 3, 1, 0, c.configuration}, {},
		})
		if _, err := Decode(file, Rules{}); (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "planar") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
