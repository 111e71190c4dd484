package imagefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"io"

	"golang.org/x/image/webp"
)

// decodeWebP decodes a WebP file. The webp library does not support animations, so for those it extracts and decodes
// the first frame.
func decodeWebP(r io.Reader) (image.Image, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	// An animation frame starts with a header of this many bytes, which holds its position, size, duration and flags.
	const header = 16
	for name, chunk := range riffChunks(data[min(len(data), 12):]) {
		if name == "ANMF" && len(chunk) > header {
			box := image.Rect(0, 0, int24(chunk[6:])+1, int24(chunk[9:])+1).Add(image.Pt(2*int24(chunk), 2*int24(chunk[3:])))
			whole, err := webp.DecodeConfig(bytes.NewReader(data))
			if err != nil || !box.In(image.Rect(0, 0, whole.Width, whole.Height)) {
				return nil, errors.Join(errFrame, err)
			}
			return decodeStill(still(chunk[6:12], chunk[header:]), box)
		}
	}
	return webp.Decode(bytes.NewReader(data))
}

var errFrame = errors.New("the size of the animation's first frame does not match its header")

// still wraps one frame of an animation in a standalone WebP file.
func still(size, frame []byte) []byte {
	body := []byte("WEBP")
	if bytes.HasPrefix(frame, []byte("ALPH")) {
		// A frame with an alpha channel needs the extended header, with its alpha flag set.
		body = append(body, "VP8X\x0a\x00\x00\x00\x10\x00\x00\x00"...)
		body = append(body, size...)
	}
	body = append(body, frame...)
	return append(binary.LittleEndian.AppendUint32([]byte("RIFF"), uint32(len(body))), body...)
}

// decodeStill decodes one frame of an animation, and positions it at the given box within the full image.
func decodeStill(data []byte, box image.Rectangle) (image.Image, error) {
	size, err := webp.DecodeConfig(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	if size.Width != box.Dx() || size.Height != box.Dy() {
		return nil, errFrame
	}
	img, err := webp.Decode(bytes.NewReader(data))
	switch img := img.(type) {
	case *image.YCbCr:
		img.Rect = box
	case *image.NYCbCrA:
		img.Rect = box
	case *image.NRGBA:
		img.Rect = box
	}
	return img, err
}

func int24(b []byte) int { return int(b[0]) | int(b[1])<<8 | int(b[2])<<16 }
