package imagefile

import (
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"

	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"
	"golang.org/x/image/webp"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
)

// kind describes an image file format. Its name is the one that package filekind uses.
type kind struct {
	name string
	// decode decodes the image, or the first frame if there are several. config reads only the image's size. Both are
	// nil if the format is not supported.
	decode func(io.Reader) (image.Image, error)
	config func(io.Reader) (image.Config, error)
	// maxPixelsPerByte is the maximum number of pixels that one byte of a file can encode.
	maxPixelsPerByte int
}

// kinds returns the supported image formats.
func kinds() []kind {
	return []kind{
		{"JPEG", jpeg.Decode, jpeg.DecodeConfig, 512}, // JPEG needs at least one bit for a block of 64 pixels.
		// PNG needs at least one bit per pixel before compression, and deflate compresses by at most 1032 to 1.
		{"PNG", png.Decode, png.DecodeConfig, 8 * 1032},
		{"GIF", gif.Decode, gif.DecodeConfig, 4096},      // One 12-bit LZW code of a GIF expands to at most 4096 pixels.
		{"WebP", decodeWebP, webp.DecodeConfig, 1 << 20}, // In WebP, an area of a single color takes almost no bytes.
		{"BMP", bmp.Decode, bmp.DecodeConfig, 8},
		{"TIFF", decodeTIFF, tiff.DecodeConfig, 1 << 16}, // A compressed TIFF can encode a whole row in one bit.
		{"PNM", decodePNM, configPNM, 1},
	}
}

// Readable reports whether Decode supports the format of a file that begins with these bytes.
func Readable(head []byte) bool { return kindOf(head).decode != nil }

func kindOf(head []byte) kind {
	name := filekind.Sniff(head[:min(len(head), filekind.ImageBytes)], filekind.Image).Name
	for _, k := range kinds() {
		if k.name == name {
			return k
		}
	}
	return kind{name: name}
}
