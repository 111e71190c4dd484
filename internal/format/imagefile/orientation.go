package imagefile

import (
	"bytes"
	"encoding/binary"
	"iter"
)

// These are values of the EXIF orientation tag, which ranges from 1 (upright) to 8. From 5 upward, the stored image is
// transposed.
const (
	upright         = 1
	firstTransposed = 5
	lastOrientation = 8
)

// makeUpright rotates or mirrors the image to make it upright, given its EXIF orientation.
func (p *Image) makeUpright(orientation int) {
	p.Turned = orientation != upright
	if !p.Turned {
		return
	}
	w, h := p.Width, p.Height
	if orientation >= firstTransposed {
		p.Width, p.Height = h, w
	}
	last := w*h - 1
	// For each orientation, this table holds the destination index of the first stored pixel. It also holds how that
	// index changes with one step to the right, and with one step down, in the stored image.
	way := [lastOrientation + 1]struct{ start, right, down int }{
		2: {w - 1, -1, w}, 3: {last, -1, -w}, 4: {last - w + 1, 1, -w},
		5: {0, h, 1}, 6: {h - 1, h, -1}, 7: {last, -h, -1}, 8: {last - h + 1, -h, 1},
	}[orientation]
	const tile = 64 // Copy in tiles, so that both the source and the destination stay in the cache.
	for c, from := range p.RGB {
		to := make([]byte, len(from))
		for top := 0; top < h; top += tile {
			for left := 0; left < w; left += tile {
				for y := top; y < min(top+tile, h); y++ {
					i := way.start + y*way.down + left*way.right
					for _, v := range from[y*w+left : y*w+min(left+tile, w)] {
						to[i] = v
						i += way.right
					}
				}
			}
		}
		p.RGB[c] = to
	}
}

// orientation returns the EXIF orientation of an image file. It returns upright if the tag is missing or damaged.
func orientation(kind string, data []byte) int {
	switch kind {
	case "TIFF":
		return ifdOrientation(data)
	case "JPEG":
		for marker, segment := range jpegSegments(data) {
			if exif, ok := bytes.CutPrefix(segment, []byte("Exif\x00\x00")); ok && marker == 0xe1 {
				return ifdOrientation(exif)
			}
		}
	case "PNG":
		for name, chunk := range pngChunks(data) {
			if name == "eXIf" {
				return ifdOrientation(chunk)
			}
		}
	case "WebP":
		for name, chunk := range riffChunks(data[min(len(data), 12):]) {
			if name == "EXIF" {
				return ifdOrientation(bytes.TrimPrefix(chunk, []byte("Exif\x00\x00")))
			}
		}
	}
	return upright
}

// ifdOrientation returns the orientation tag from EXIF data, which has the structure of a TIFF file.
func ifdOrientation(b []byte) int {
	if o := ifdShort(b, 0x112); o >= upright && o <= lastOrientation {
		return o
	}
	return upright
}

// ifdShort returns the value of a 16-bit tag in the first directory (IFD) of a TIFF file, or 0 if the tag is absent.
func ifdShort(b []byte, tag uint16) int {
	const short, entry = 3, 12
	var order binary.ByteOrder = binary.LittleEndian
	if len(b) < 8 {
		return 0
	}
	if b[0] == 'M' {
		order = binary.BigEndian
	}
	at := uint64(order.Uint32(b[4:]))
	if at+2 > uint64(len(b)) {
		return 0
	}
	n := order.Uint16(b[at:])
	for b = b[at+2:]; n > 0 && len(b) >= entry; n, b = n-1, b[entry:] {
		if order.Uint16(b) == tag && order.Uint16(b[2:]) == short {
			return int(order.Uint16(b[8:]))
		}
	}
	return 0
}

// jpegSegments yields the marker and the contents of each JPEG segment that precedes the pixel data.
func jpegSegments(data []byte) iter.Seq2[byte, []byte] {
	return func(yield func(byte, []byte) bool) {
		const scan, end = 0xda, 0xd9
		for b := data[min(len(data), 2):]; len(b) >= 4 && b[0] == 0xff; {
			marker := b[1]
			if marker == 0xff { // Skip a fill byte, which JPEG allows before a marker.
				b = b[1:]
				continue
			}
			n := int(binary.BigEndian.Uint16(b[2:])) + 2
			if marker == scan || marker == end || n < 4 || n > len(b) || !yield(marker, b[4:n]) {
				return
			}
			b = b[n:]
		}
	}
}

// pngChunks yields the name and the contents of each chunk of a PNG file.
func pngChunks(data []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for b := data[min(len(data), 8):]; len(b) >= 12; {
			n := uint64(binary.BigEndian.Uint32(b))
			if n+12 > uint64(len(b)) || !yield(string(b[4:8]), b[8:8+n]) {
				return
			}
			b = b[n+12:]
		}
	}
}

// riffChunks yields the name and the contents of each chunk in the body of a RIFF container, such as a WebP file.
func riffChunks(b []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for len(b) >= 8 {
			n := uint64(binary.LittleEndian.Uint32(b[4:]))
			if n+8 > uint64(len(b)) || !yield(string(b[:4]), b[8:8+n]) {
				return
			}
			b = b[min(n+n%2+8, uint64(len(b))):]
		}
	}
}
