package imagefile

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

// maxPixels is the number of pixels in the largest image that Decode accepts.
const maxPixels = 1 << 26

// progressiveFrame is the JPEG marker SOF2, which starts a progressive frame.
const progressiveFrame = 0xc2

// Rules are the options that control how a file is converted to pixels.
type Rules struct {
	// Background is the brightness that shows through transparent parts.
	Background uint8
	// Stored selects the behavior of lockstep's first version: the EXIF orientation is ignored, and colors are
	// premultiplied by alpha.
	Stored bool
	// BitDepth is the number of low bits of a 16-bit sample that are in use, from 8 to 16. They span the range from
	// black to white. A value of 0 means 16.
	BitDepth int
	// BlackLevel is subtracted from each 16-bit sample before BitDepth is applied.
	BlackLevel int
}

// Image holds the decoded pixels of a file.
type Image struct {
	Kind          string
	Width, Height int
	RGB           [3][]byte // RGB holds one row-major plane for each color.
	// Turned is true if the stored image was rotated or mirrored to make it upright. Transparent is true if the
	// background shows through any pixel.
	Turned, Transparent bool
	// Bits is the smallest bit depth, at least 8, that can represent 99.9 % of the pixels of a 16-bit image. It is 0
	// for other images.
	Bits int
	// Low and High are the range of a 16-bit image's values, ignoring 0.1 % of the pixels at each end. The range is
	// measured after subtracting Rules.BlackLevel, and widened to multiples of 64.
	Low, High int
}

// Decode decodes an image file. An error describes what is wrong with the file, and suggests a remedy where possible.
func Decode(data []byte, rules Rules) (p *Image, err error) {
	defer panics.Catch(&err) // A third-party decoder may panic on a damaged file.
	k := kindOf(data)
	switch {
	case len(data) == 0:
		return nil, errors.New("is empty; copy it again")
	case k.name == "":
		return nil, fmt.Errorf("is not an image (it begins with %.20q); replace or remove it", data[:min(len(data), filekind.ImageBytes)])
	case k.decode == nil:
		return nil, fmt.Errorf("is in the format %s, which lockstep cannot read; save it as JPEG or PNG", k.name)
	}
	// Check the header first, so that a damaged file cannot cause a huge allocation.
	size, err := k.config(bytes.NewReader(data))
	if err == nil && k.name == "JPEG" {
		err = checkSubsampling(data)
	}
	if err != nil {
		return nil, k.unreadable(err)
	}
	if err := k.check(size, len(data)); err != nil {
		return nil, err
	}
	img, err := k.decodeFile(data)
	if err != nil {
		return nil, k.unreadable(err)
	}
	if rules.Stored {
		p = Of(img, rules)
		p.Kind = k.name
		return p, nil
	}
	// The first frame of an animation has its own bounds, which must lie within the size that the header declares.
	if !img.Bounds().In(image.Rect(0, 0, size.Width, size.Height)) {
		return nil, fmt.Errorf("is a damaged %s file: its pixels lie outside the size that its header declares; copy it again", k.name)
	}
	s := newCanvas(size.Width, size.Height, rules.Background)
	img, s.used = reduceDepth(img, rules)
	s.draw(img, k.name == "WebP")
	p = s.toImage(k.name)
	p.makeUpright(orientation(k.name, data))
	return p, nil
}

func (k kind) decodeFile(data []byte) (image.Image, error) {
	if k.name == "JPEG" {
		if img := decodeBaseline(data); img != nil {
			return img, nil
		}
	}
	return k.decode(bytes.NewReader(data))
}

// Memory estimates the bytes that Decode allocates for a file, from its header.
func Memory(data []byte) int64 {
	k := kindOf(data)
	size, err := func() (_ image.Config, err error) {
		defer panics.Catch(&err)
		if k.config == nil {
			return image.Config{}, errors.ErrUnsupported
		}
		return k.config(bytes.NewReader(data))
	}()
	if err != nil || k.check(size, len(data)) != nil {
		return 0
	}
	perPixel := int64(14) // A pixel takes up to 8 bytes in the decoder's output, 3 as RGB, and 3 more for rotation.
	if k.name == "JPEG" {
		perPixel = 9
		for marker := range jpegSegments(data) {
			if marker == progressiveFrame {
				perPixel += 12 // A progressive decoder also keeps all DCT coefficients in memory.
			}
		}
	}
	return perPixel * int64(size.Width) * int64(size.Height)
}

// Of converts an already decoded image.Image to an Image.
func Of(img image.Image, rules Rules) *Image {
	b := img.Bounds()
	s := newCanvas(b.Dx(), b.Dy(), rules.Background)
	s.origin = b.Min
	img, s.used = reduceDepth(img, rules)
	if rules.Stored {
		s.drawStored(img)
	} else {
		s.draw(img, false)
	}
	return s.toImage("")
}

func (s *canvas) toImage(kind string) *Image {
	return &Image{Kind: kind, Width: s.w, Height: s.h, RGB: s.rgb, Transparent: s.transparent, Bits: s.used.bits, Low: s.used.low, High: s.used.high}
}

// check returns an error if the image has no pixels, too many pixels, or more pixels than a file of this size can hold.
func (k kind) check(size image.Config, bytes int) error {
	w, h := size.Width, size.Height
	switch {
	case w <= 0 || h <= 0:
		return fmt.Errorf("is a %s file without pixels; replace or remove it", k.name)
	case w > maxPixels/h:
		return fmt.Errorf("has %d x %d pixels, which exceeds the limit of %d pixels; scale it down", w, h, maxPixels)
	case w*h/k.maxPixelsPerByte > bytes:
		return fmt.Errorf("is damaged: its header declares %d x %d pixels, which %d bytes cannot hold; copy it again", w, h, bytes)
	}
	return nil
}

// unreadable turns a decoder's error into a message for the user, with a remedy.
func (k kind) unreadable(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || strings.Contains(err.Error(), "not enough") {
		return fmt.Errorf("is a truncated %s file; copy it again", k.name)
	}
	return fmt.Errorf("cannot be decoded as %s: %w; save it again, as JPEG or PNG", k.name, err)
}
