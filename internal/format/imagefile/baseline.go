package imagefile

import (
	"encoding/binary"
	"image"
)

// This file implements decodeBaseline, a fast path for the most common JPEG files: baseline, grayscale or YCbCr, with a
// single scan. Its pixels are bit-identical to the output of image/jpeg in Go 1.26. It declines all other files, and
// any file with the slightest irregularity, so that only image/jpeg decides what is an error.
//
// It is faster because it has the whole file in memory, so one load and one table lookup decode a coefficient. Terms
// such as MCU (minimum coded unit) and DHT (define Huffman table) come from the JPEG standard, ITU T.81.

// These are JPEG marker codes. In a file, each follows a 0xff byte.
const (
	sof0  = 0xc0
	dht   = 0xc4
	rst0  = 0xd0
	eoi   = 0xd9
	sos   = 0xda
	dqt   = 0xdb
	dri   = 0xdd
	app0  = 0xe0
	adobe = 0xee
	app15 = 0xef
	com   = 0xfe
)

// jpegHeader holds the contents of the JPEG segments that precede the compressed pixel data.
type jpegHeader struct {
	frame  []byte
	quant  [4][64]int32 // quant holds the quantization tables, each in zigzag order.
	dc, ac [2]*huffman
	// interval is the number of minimum coded units (MCUs) between restart markers, or 0 if there are no restart
	// markers.
	interval int
}

// component holds the decoding state and the pixels of one color plane (Y, Cb or Cr).
type component struct {
	h, v   int // h and v are the plane's sampling factors: the number of 8×8 blocks across and down in one minimum coded unit.
	quant  *[64]int32
	dc, ac *huffman
	// predictor is the previous block's DC coefficient. The file stores the next one as a difference from it.
	predictor int32
	pix       []byte
	stride    int
}

// decodeBaseline decodes a JPEG file on the fast path, or returns nil if the fast path does not support the file. The
// caller must have validated the file with jpeg.DecodeConfig, and checked the image's size.
func decodeBaseline(file []byte) image.Image {
	var h jpegHeader
	for rest := file[2:]; len(rest) >= 4 && rest[0] == 0xff; {
		marker, end := rest[1], 2+int(binary.BigEndian.Uint16(rest[2:]))
		switch {
		case end < 4 || end > len(rest):
			return nil
		case marker == sos:
			return h.decode(rest[4:end], rest[end:])
		case !h.add(marker, rest[4:end]):
			return nil
		}
		rest = rest[end:]
	}
	return nil
}

// add parses one JPEG segment into the header, and reports whether the fast path supports that segment.
func (h *jpegHeader) add(marker byte, segment []byte) bool {
	switch {
	case marker == sof0 && h.frame == nil:
		h.frame = segment
		return true
	case marker == dri && len(segment) == 2:
		h.interval = int(binary.BigEndian.Uint16(segment))
		return true
	case marker == dqt:
		for ; len(segment) > 64 && segment[0] < 4; segment = segment[65:] {
			for i, step := range segment[1:65] {
				h.quant[segment[0]][i] = int32(step)
			}
		}
		return len(segment) == 0
	case marker == dht:
		return h.addHuffman(segment)
	case marker == adobe:
		const transform, isYCbCr = 11, 1
		return len(segment) > transform && segment[transform] == isYCbCr
	}
	return app0 <= marker && marker <= app15 || marker == com
}

func (h *jpegHeader) addHuffman(segment []byte) bool {
	for len(segment) > 1+maxCode && segment[0]&^0x11 == 0 {
		table, rest := newHuffman(segment[1:1+maxCode], segment[1+maxCode:])
		switch {
		case table == nil:
			return false
		case segment[0]>>4 == 0:
			h.dc[segment[0]&1] = table
		default:
			h.ac[segment[0]&1] = table
		}
		segment = rest
	}
	return len(segment) == 0
}

// components returns the image's color planes. It returns nil unless the scan header lists all of them in order, and
// their subsampling is 4:4:4, 4:2:2 or 4:2:0.
func (h *jpegHeader) components(scan []byte) []component {
	n := (len(h.frame) - 6) / 3
	if n != 1 && n != 3 || len(scan) != 4+2*n || int(scan[0]) != n {
		return nil
	}

	all := make([]component, n)
	for i := range all {
		id, sampling, quant := h.frame[6+3*i], h.frame[7+3*i], h.frame[8+3*i]
		tables := scan[2+2*i]
		c := component{h: int(sampling >> 4), v: int(sampling & 15), quant: &h.quant[quant&3], dc: h.dc[tables>>4&1], ac: h.ac[tables&1]}
		usual := sampling == 0x11 || i == 0 && n == 3 && (sampling == 0x21 || sampling == 0x22)
		if !usual || id != scan[1+2*i] || id == 'R' || tables&^0x11 != 0 || c.dc == nil || c.ac == nil {
			return nil
		}
		all[i] = c
	}
	return all
}

// decode decodes the pixels of a JPEG file, given the header of its scan and the rest of the file. It returns nil if
// the fast path for baseline JPEGs cannot decode them.
func (h *jpegHeader) decode(scan, data []byte) image.Image {
	c := h.components(scan)
	if c == nil {
		return nil
	}

	height, width := int(binary.BigEndian.Uint16(h.frame[1:])), int(binary.BigEndian.Uint16(h.frame[3:]))
	// The planes are padded to a whole number of minimum coded units.
	across, down := (width+8*c[0].h-1)/(8*c[0].h), (height+8*c[0].v-1)/(8*c[0].v)
	for i := range c {
		c[i].stride = 8 * c[i].h * across
		c[i].pix = make([]byte, c[i].stride*8*c[i].v*down)
	}
	if !decodeScan(data, c, across, down, h.interval) {
		return nil
	}

	bounds := image.Rect(0, 0, width, height)
	if len(c) == 1 {
		return &image.Gray{Pix: c[0].pix, Stride: c[0].stride, Rect: bounds}
	}
	ratios := [...]image.YCbCrSubsampleRatio{1: image.YCbCrSubsampleRatio444, 2: image.YCbCrSubsampleRatio422, 4: image.YCbCrSubsampleRatio420}
	return &image.YCbCr{Y: c[0].pix, Cb: c[1].pix, Cr: c[2].pix, YStride: c[0].stride, CStride: c[1].stride, SubsampleRatio: ratios[c[0].h*c[0].v], Rect: bounds}
}
