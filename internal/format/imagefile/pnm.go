package imagefile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/color"
	"io"
)

// pnm is the header of a binary PNM image, which is either a grayscale PGM or a color PPM.
type pnm struct{ channels, width, height, brightest int }

func readPNM(r *bufio.Reader) (h pnm, err error) {
	var magic [2]byte
	if _, err := io.ReadFull(r, magic[:]); err != nil {
		return h, err
	}
	h.channels = map[byte]int{'5': 1, '6': 3}[magic[1]]
	for _, v := range []*int{&h.width, &h.height, &h.brightest} {
		if *v, err = numberPNM(r); err != nil {
			return h, err
		}
	}
	if h.channels == 0 || h.brightest < 1 || h.brightest > 65535 {
		return h, errors.New("the header is damaged")
	}
	return h, nil
}

// numberPNM reads one number from a PNM header, and consumes the white space character after it. It skips comments,
// which run from # to the end of the line.
func numberPNM(r *bufio.Reader) (int, error) {
	n, digits := 0, 0
	for {
		c, err := r.ReadByte()
		if err != nil {
			return 0, err
		}
		switch {
		case c >= '0' && c <= '9' && digits < 9:
			n, digits = 10*n+int(c-'0'), digits+1
		case c == '#' && digits == 0:
			if _, err := r.ReadBytes('\n'); err != nil {
				return 0, err
			}
		case c != ' ' && c != '\t' && c != '\r' && c != '\n':
			return 0, fmt.Errorf("the header has %q where a number is expected", c)
		case digits > 0:
			return n, nil
		}
	}
}

func configPNM(r io.Reader) (image.Config, error) {
	h, err := readPNM(bufio.NewReader(r))
	return image.Config{Width: h.width, Height: h.height}, err
}

// widePNM is a decoded PNM image whose header declares the full 16-bit range. It keeps the 16-bit samples as well as
// the 8-bit ones, because the data may really use fewer bits.
type widePNM struct {
	*image.NRGBA
	wide *image.NRGBA64
}

func decodePNM(r io.Reader) (image.Image, error) {
	b := bufio.NewReader(r)
	h, err := readPNM(b)
	if err != nil {
		return nil, err
	}
	size := 1
	if h.brightest > 255 {
		size = 2
	}
	img := image.NewNRGBA(image.Rect(0, 0, h.width, h.height))
	row := make([]byte, h.width*h.channels*size)
	at := func(i int) uint8 {
		v := int(row[i*size])
		if size == 2 {
			v = v<<8 | int(row[i*size+1])
		}
		return uint8((min(v, h.brightest)*255 + h.brightest/2) / h.brightest)
	}
	var wide *image.NRGBA64
	if h.brightest == 0xffff {
		wide = image.NewNRGBA64(img.Rect)
	}
	at16 := func(i int) uint16 { return binary.BigEndian.Uint16(row[2*i:]) }
	for y := range h.height {
		if _, err := io.ReadFull(b, row); err != nil {
			return nil, err
		}
		for x := range h.width {
			first := x * h.channels
			img.SetNRGBA(x, y, color.NRGBA{at(first), at(first + h.channels/2), at(first + h.channels - 1), 255})
			if wide != nil {
				wide.SetNRGBA64(x, y, color.NRGBA64{at16(first), at16(first + h.channels/2), at16(first + h.channels - 1), 0xffff})
			}
		}
	}
	if wide != nil {
		return widePNM{img, wide}, nil
	}
	return img, nil
}
