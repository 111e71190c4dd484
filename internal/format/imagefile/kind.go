package imagefile

import (
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"path"
	"slices"

	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"
	"golang.org/x/image/webp"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// HeadBytes is the number of bytes at the beginning of a file that KindOf needs.
const HeadBytes = 16

// kind is a line of the table of kinds.
type kind struct {
	name  string
	magic []string // how files begin; ? stands for any byte
	// decode reads the image, or the first of several, config only its size. Both are nil
	// if the kind cannot be read.
	decode func(io.Reader) (image.Image, error)
	config func(io.Reader) (image.Config, error)
	// dense is the most pixels that one byte of a file can stand for.
	dense int
}

// kinds returns the table of kinds. The second part are images that have to be converted.
func kinds() []kind {
	return []kind{
		{"JPEG", []string{"\xff\xd8\xff"}, jpeg.Decode, jpeg.DecodeConfig, 512},        // one bit for 64 pixels
		{"PNG", []string{"\x89PNG\r\n\x1a\n"}, png.Decode, png.DecodeConfig, 8 * 1032}, // deflate's limit, one bit a pixel
		{"GIF", []string{"GIF87a", "GIF89a"}, gif.Decode, gif.DecodeConfig, 4096},      // a word of 12 bits
		{"WebP", []string{"RIFF????WEBP"}, decodeWebP, webp.DecodeConfig, 1 << 20},     // one colour takes no bytes
		{"BMP", []string{"BM????\x00\x00\x00\x00"}, bmp.Decode, bmp.DecodeConfig, 8},
		{"TIFF", []string{"II*\x00", "MM\x00*"}, decodeTIFF, tiff.DecodeConfig, 1 << 16}, // a line may take one bit
		{"PNM", []string{"P5\n", "P6\n", "P5 ", "P6 ", "P5\r", "P6\r"}, decodePNM, configPNM, 1},

		{name: "HEIC", magic: []string{"????ftyphei", "????ftyphev", "????ftypmif1", "????ftypmsf1"}},
		{name: "AVIF", magic: []string{"????ftypavif", "????ftypavis"}},
		{name: "JPEG XL", magic: []string{"\xff\x0a", "\x00\x00\x00\x0cJXL "}},
		{name: "JPEG 2000", magic: []string{"\x00\x00\x00\x0cjP  ", "\xff\x4f\xff\x51"}},
		{name: "PSD", magic: []string{"8BPS"}},
		{name: "SVG", magic: []string{"<svg"}},
		{name: "ICO", magic: []string{"\x00\x00\x01\x00"}},
		{name: "BigTIFF", magic: []string{"II+\x00", "MM\x00+"}},
	}
}

// KindOf returns the kind of the image that a file begins with, or "" if it is none. There
// are kinds that Decode cannot read.
func KindOf(head []byte) string { return kindOf(head).name }

// Readable reports whether Decode can read a file that begins so, if it is whole.
func Readable(head []byte) bool { return kindOf(head).decode != nil }

func kindOf(head []byte) kind {
	for _, k := range kinds() {
		if slices.ContainsFunc(k.magic, func(magic string) bool { return begins(head, magic) }) {
			return k
		}
	}
	return kind{}
}

func begins(head []byte, magic string) bool {
	if len(head) < len(magic) {
		return false
	}
	for i := range len(magic) {
		if magic[i] != '?' && magic[i] != head[i] {
			return false
		}
	}
	return true
}

// IsName reports whether a file is an image by its name. Then it is one that is broken if
// KindOf does not know its content.
func IsName(name string) bool {
	switch unicode15.ToLower(path.Ext(name)) {
	case ".jpg", ".jpeg", ".jpe", ".jfif", ".png", ".webp", ".gif", ".bmp", ".dib", ".tif", ".tiff",
		".ppm", ".pgm", ".pnm", ".heic", ".heif", ".avif", ".jxl", ".jp2", ".svg", ".psd", ".tga":
		return true
	}
	return false
}
