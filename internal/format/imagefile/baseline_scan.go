package imagefile

import (
	"bytes"
	"cmp"
	"encoding/binary"
)

const (
	maxCode   = 16 // maxCode is the length of the longest Huffman code, in bits.
	shortCode = 10
	// scanPadding is the number of spare bytes after the compressed data. It is more than one block can consume, so the
	// decoder checks for the end only once per block.
	scanPadding = 64*4 + 8
)

// zigzag maps a coefficient's position in the file to its row-major index in the 8×8 block.
const zigzag = "\x00\x01\x08\x10\x09\x02\x03\x0a\x11\x18\x20\x19\x12\x0b\x04\x05\x0c\x13\x1a\x21\x28\x30\x29\x22\x1b\x14\x0d\x06\x07\x0e\x15\x1c" +
	"\x23\x2a\x31\x38\x39\x32\x2b\x24\x1d\x16\x0f\x17\x1e\x25\x2c\x33\x3a\x3b\x34\x2d\x26\x1f\x27\x2e\x35\x3c\x3d\x36\x2f\x37\x3e\x3f"

// symbol is a decoded Huffman symbol. It gives the length of a run of zero coefficients, and the size in bits of the
// coefficient that follows the run. The zero value marks an invalid code.
type symbol struct {
	code, total uint8 // code is the length of the Huffman code in bits, and total also includes the coefficient's bits.
	run, size   uint8
}

// huffman is a lookup table that maps the next bits of the input to a symbol. It has one array for short codes, of up
// to 10 bits, and one slice for longer codes. Long codes have the highest values, so their slice needs to cover only
// the 16-bit values from firstLong upward.
type huffman struct {
	short     [1 << shortCode]symbol
	long      []symbol
	firstLong uint64
}

// newHuffman builds a lookup table from a JPEG Huffman table definition, in which counts[i] is the number of codes of
// length i+1. It also returns the symbol values that it did not consume. It returns nil if the definition is invalid.
func newHuffman(counts, values []byte) (_ *huffman, rest []byte) {
	h := new(huffman)
	next, used := 0, 0 // next is the next code to assign, left-aligned in 16 bits.
	for i, count := range counts {
		span := 1 << (maxCode - 1 - i)
		if used+int(count) > min(len(values), 256) || next+span*int(count) > 1<<maxCode {
			return nil, nil
		}
		if i == shortCode {
			h.firstLong = uint64(next)
		}

		// Enter each symbol under every bit pattern that begins with its code.
		for _, v := range values[used:][:count] {
			s := symbol{code: uint8(i + 1), total: uint8(i+1) + v&15, run: v >> 4, size: v & 15}
			if i < shortCode {
				for k := range span >> (maxCode - shortCode) {
					h.short[next>>(maxCode-shortCode)+k] = s
				}
			} else {
				for range span {
					h.long = append(h.long, s)
				}
			}
			next += span
		}
		used += int(count)
	}
	if used == 0 {
		return nil, nil
	}
	return h, values[used:]
}

// find returns the symbol whose Huffman code is in the most significant of the given 64 bits.
func (h *huffman) find(word uint64) *symbol {
	s := &h.short[word>>(64-shortCode)]
	if s.code == 0 {
		if i := word>>(64-maxCode) - h.firstLong; i < uint64(len(h.long)) {
			return &h.long[i]
		}
	}
	return s
}

// value extracts the signed coefficient that follows the symbol's Huffman code in the given 64 bits. The symbol's size
// must not be 0.
func (s *symbol) value(word uint64) int32 {
	word <<= s.code & 63
	// A leading 0 bit marks a negative coefficient, whose magnitude is stored with inverted bits.
	negative := ^(int64(word) >> 63)
	magnitude := int64((word ^ uint64(negative)) >> (-s.size & 63))
	return int32((magnitude ^ negative) - negative)
}

// decodeScan decodes the compressed pixel data into the color planes, and reports whether it succeeded. The image is a
// grid of across × down minimum coded units (MCUs). Each restart interval must end exactly at its marker.
func decodeScan(data []byte, components []component, across, down, interval int) bool {
	all := across * down
	interval = cmp.Or(interval, all)
	r := bitReader{bits: make([]byte, 0, len(data)+scanPadding)}
	for first := 0; first < all; first += interval {
		marker := rst0 + byte(first/interval%8)
		if first+interval >= all {
			marker = eoi
		}
		data = r.load(data, marker)
		if data == nil {
			return false
		}

		// The prediction of DC coefficients starts over after each restart marker.
		for i := range components {
			components[i].predictor = 0
		}
		for mcu := first; mcu < min(first+interval, all); mcu++ {
			if !r.decodeMCU(components, mcu%across, mcu/across) {
				return false
			}
		}
		// Only the padding bits of the last byte may be left over.
		if r.end-r.at >= 8 {
			return false
		}
	}
	return true
}

// bitReader holds the compressed data of one JPEG restart interval, with the byte stuffing removed.
type bitReader struct {
	bits    []byte
	at, end uint // at and end are the read position and the length of the data, in bits.
}

// load fills the reader with the data up to the next JPEG marker, and returns the data after that marker. It returns
// nil if the next marker is not the expected one.
func (r *bitReader) load(data []byte, marker byte) []byte {
	r.bits = r.bits[:0]
	for {
		i := bytes.IndexByte(data, 0xff)
		if i < 0 || i+1 == len(data) || data[i+1] != 0 && data[i+1] != marker {
			return nil
		}
		r.bits = append(r.bits, data[:i+1]...)
		if data[i+1] == marker {
			r.at, r.end = 0, 8*uint(len(r.bits)-1)
			r.bits = r.bits[:len(r.bits)+scanPadding]
			return data[i+2:]
		}
		data = data[i+2:]
	}
}

func (r *bitReader) decodeMCU(components []component, x, y int) bool {
	for i := range components {
		c := &components[i]
		for row := y * c.v; row < (y+1)*c.v; row++ {
			for column := x * c.h; column < (x+1)*c.h; column++ {
				var block [64]int32
				if !r.decodeBlock(&block, c) {
					return false
				}
				inverseDCT(c.pix[8*(row*c.stride+column):], c.stride, &block)
			}
		}
	}
	return true
}

// peek returns at least 57 bits from the given bit position, left-aligned in a 64-bit word.
func peek(bits []byte, at uint) uint64 { return binary.BigEndian.Uint64(bits[at/8:at/8+8]) << (at % 8) }

// decodeBlock reads and dequantizes the coefficients of a block.
func (r *bitReader) decodeBlock(block *[64]int32, c *component) bool {
	bits, at := r.bits, r.at
	word := peek(bits, at)
	s := c.dc.find(word)
	if s.code == 0 || s.run != 0 {
		return false
	}
	if s.size != 0 {
		c.predictor += s.value(word)
	}
	block[0] = c.predictor * c.quant[0]
	at += uint(s.total)

	ac, quant := c.ac, c.quant
	for k := uint(1); k < 64; k++ {
		word := peek(bits, at)
		s := ac.find(word)
		at += uint(s.total)
		k += uint(s.run)
		switch {
		case k >= 64:
			return false
		case s.size != 0:
			block[zigzag[k]&63] = s.value(word) * quant[k]
		case s.run == 0 && s.code != 0: // This is the end-of-block symbol: all remaining coefficients are zero.
			k = 64
		case s.run != 15:
			return false
		}
	}
	r.at = at
	return at <= r.end
}
