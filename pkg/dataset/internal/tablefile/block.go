package tablefile

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// A block is the parsed form of some rows of a file, in memory and in the cache:
//
//	8 bytes             the number of rows
//	16 bytes per row    its line, and the number of cells up to its end
//	8 bytes per field   its cell
//	heap                the texts of the cells
//
// A cell is a cell.Decimal, which needs no text, or else 2*offset+p. The heap has at that offset the
// parsed number if p is 1, then the length of the text as a varint, then the text. Cell 0 is the
// empty text. Cells are in row order, in which every pass reads them.
type block struct {
	data  []byte
	rows  []byte // those not yet read
	cells []byte
	heap  string
	from  int // the first word of the next row
}

const (
	cellSize = 8
	rowSize  = 16
)

// packed stands in Rows.Fields for a number that is a cell.Decimal, until somebody needs its text.
// Like such a number it has a digit, and is neither blank nor a word such as Total.
const packed = "0\x00"

// errDamaged means that a block in the cache changed after it was verified.
var errDamaged = errors.New("its parsed copy in the cache was damaged while it was read; try again")

// textRow is a row of a block that is not parsed yet.
type textRow struct {
	end, line int // end counts the fields up to its end
	err       error
}

// appendBlock parses the fields of rows, and appends their block to dst.
func appendBlock(dst []byte, rows []textRow, fields []string) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, uint64(len(rows)))
	for _, row := range rows {
		dst = le.AppendUint64(le.AppendUint64(dst, uint64(row.line)), uint64(row.end))
	}
	cells := len(dst)
	heap := cells + cellSize*len(fields)
	dst = append(dst, make([]byte, cellSize*len(fields)+1)...) // and the empty text
	for i, field := range fields {
		word := uint64(cell.ParseDecimal(field))
		if word == 0 && field != "" {
			word = 2 * uint64(len(dst)-heap)
			if p := cell.ParsePlain(field); p != (cell.Plain{}) {
				dst, word = p.Append(dst), word+1
			}
			dst = append(binary.AppendUvarint(dst, uint64(len(field))), field...)
		}
		le.PutUint64(dst[cells+cellSize*i:], word)
	}
	return dst
}

// open makes b read data from its first row.
func (b *block) open(data []byte) error {
	*b = block{data: data}
	if len(data) < 8 {
		return errDamaged
	}
	n, rest := binary.LittleEndian.Uint64(data), data[8:]
	if n == 0 {
		return nil
	} else if n > uint64(len(rest)/rowSize) {
		return errDamaged
	}
	rows, rest := rest[:n*rowSize], rest[n*rowSize:]
	cells := binary.LittleEndian.Uint64(rows[len(rows)-8:])
	if cells > uint64(len(rest)/cellSize) {
		return errDamaged
	}
	b.rows, b.cells, b.heap = rows, rest[:cells*cellSize], string(rest[cells*cellSize:])
	return nil
}

// next makes row the next one, which there must be. It reuses the memory of the row's fields.
func (b *block) next(row *readRow) {
	line, end := binary.LittleEndian.Uint64(b.rows), binary.LittleEndian.Uint64(b.rows[8:])
	if row.err = nil; end < uint64(b.from) || end > uint64(len(b.cells)/cellSize) {
		row.err = errDamaged
		return
	}
	data := b.cells[b.from*cellSize : end*cellSize]
	fields := slices.Grow(row.fields[:0], int(end)-b.from)[:int(end)-b.from]
	b.rows, b.from = b.rows[rowSize:], int(end)
	row.fields, row.line, row.cells.data, row.cells.heap = fields, int(line), data, b.heap
	for i := range fields {
		if data[i*cellSize+cellSize-1] >= 0x80 { // a Decimal
			fields[i] = packed
		} else if text, ok := b.text(binary.LittleEndian.Uint64(data[i*cellSize:])); ok {
			fields[i] = text
		} else {
			row.err = errDamaged
		}
	}
}

// skipNumbers passes over the next row if there is one, and it has width fields, of which the first and
// field at are Decimals. It returns the row's line.
func (b *block) skipNumbers(width, at int) (line int, ok bool) {
	end := b.from + width
	if len(b.rows) == 0 || binary.LittleEndian.Uint64(b.rows[8:]) != uint64(end) || end > len(b.cells)/cellSize {
		return 0, false
	}
	if row := (cells{data: b.cells[b.from*cellSize : end*cellSize]}); row.decimal(0) == 0 || row.decimal(at) == 0 {
		return 0, false
	}
	line = int(binary.LittleEndian.Uint64(b.rows))
	b.rows, b.from = b.rows[rowSize:], end
	return line, true
}

// text returns the text of a cell that is not a Decimal.
func (b *block) text(word uint64) (text string, ok bool) {
	var size uint64
	for at, shift := word/2+word%2*cell.PlainSize, 0; at < uint64(len(b.heap)); at, shift = at+1, shift+7 {
		if size |= uint64(b.heap[at]&0x7f) << (shift & 63); b.heap[at] < 0x80 {
			text = b.heap[at+1:]
			return text[:min(size, uint64(len(text)))], size <= uint64(len(text))
		}
	}
	return "", false
}

// cells are the parsed fields of a row, in the order of its file. The zero value has none.
type cells struct {
	data []byte
	heap string
}

// decimal returns field i if it is a Decimal, otherwise 0.
func (c *cells) decimal(i int) cell.Decimal {
	if uint(i) >= uint(len(c.data)/cellSize) {
		return 0
	}
	word := binary.LittleEndian.Uint64(c.data[i*cellSize:])
	return cell.Decimal(word & uint64(int64(word)>>63))
}

// plain parses field i, which has a text and is not a Decimal, unless that is done.
func (c *cells) plain(i int, text string) cell.Plain {
	if uint(i) >= uint(len(c.data)/cellSize) {
		return cell.ParsePlain(text)
	}
	if word := binary.LittleEndian.Uint64(c.data[i*cellSize:]); word%2 == 1 {
		return cell.DecodePlain(c.heap[word/2:])
	}
	return cell.Plain{}
}

// unpack gives all fields of the row their text.
func (c *cells) unpack(fields []string) {
	for i := range fields {
		if d := c.decimal(i); d != 0 {
			fields[i] = d.String()
		}
	}
}

// unpackMarkers makes texts of the fields that are one of markers.
func (c *cells) unpackMarkers(fields []string, markers []cell.Decimal) {
	for _, marker := range markers {
		for i := range fields {
			if c.decimal(i) == marker {
				fields[i] = marker.String()
				clear(c.data[i*cellSize:][:cellSize])
			}
		}
	}
}
