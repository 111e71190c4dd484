package imagefile

import (
	"bytes"
	"errors"
	"image"
	"io"

	"golang.org/x/image/tiff"
)

// decodeTIFF decodes a TIFF file. It works around a fault in the tiff library, which inverts black and white in
// fax-compressed files that define black as 0.
func decodeTIFF(r io.Reader) (image.Image, error) {
	const (
		compression, group3, group4 = 0x103, 3, 4
		meaning, blackIsZero, rgb   = 0x106, 1, 2
		configuration, planar       = 0x11c, 2
	)
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	// The library would misread planar RGB as interleaved. Other planar images are fine, because they need only the
	// first plane.
	if ifdShort(data, configuration) == planar && ifdShort(data, meaning) == rgb {
		return nil, errors.New("planar channels (PlanarConfiguration 2) are not supported")
	}

	img, err := tiff.Decode(bytes.NewReader(data))
	if grey, ok := img.(*image.Gray); ok && ifdShort(data, meaning) == blackIsZero {
		if c := ifdShort(data, compression); c == group3 || c == group4 {
			for i := range grey.Pix {
				grey.Pix[i] = ^grey.Pix[i]
			}
		}
	}
	return img, err
}
