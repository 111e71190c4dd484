package tablefile

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// A block holds a run of parsed rows. It has the same layout in memory and in the parse cache:
//
//	8 bytes             the number of rows
//	16 bytes per row    the row's line number, and the total number of cells up to the end of the row
//	8 bytes per field   the field's cell
//	heap                the texts of the cells
//
// A cell is either a cell.Decimal, which is a short number that needs no text, or a reference into the heap. A
// reference is the value 2*offset+p, where p is 1 if the text is also a plain number. At that offset, the heap holds
// the parsed number if p is 1, then the length of the text as a varint, and then the text. The cell value 0 is the
// empty string. Cells are stored row by row, because every pass reads them in that order.
type block struct {
	data  []byte
	rows  []byte // the entries of the rows that have not been read yet
	cells []byte
	heap  string
	from  int // index of the next row's first cell
}

const (
	cellSize = 8
	rowSize  = 16
)

// packed is a placeholder for the text of a field that was parsed as a cell.Decimal. The real text is only formatted
// when someone needs it. The placeholder starts with a digit so that, like a real number, it is not mistaken for a
// blank field or a word such as "Total".
const packed = "0\x00"

// errDamaged is returned if a block in the parse cache was corrupted after its checksum had been verified.
var errDamaged = errors.New("the cached copy of this file was damaged while lockstep was reading it; try again")

// textRow describes a row that has been split into fields, but whose numbers have not been parsed yet.
type textRow struct {
	end, line int // end is the total number of fields in the batch up to the end of this row.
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
	dst = append(dst, make([]byte, cellSize*len(fields)+1)...) // The extra byte is the heap entry for the empty string.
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

// open points b at the encoded block in data, positioned before its first row.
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

// next decodes the block's next row into row, reusing the memory of row.fields. The block must have a row left.
func (b *block) next(row *readRow) {
	line, end := binary.LittleEndian.Uint64(b.rows), binary.LittleEndian.Uint64(b.rows[8:])
	row.err = nil
	if end < uint64(b.from) || end > uint64(len(b.cells)/cellSize) {
		row.err = errDamaged
		return
	}
	data := b.cells[b.from*cellSize : end*cellSize]
	fields := slices.Grow(row.fields[:0], int(end)-b.from)[:int(end)-b.from]
	b.rows, b.from = b.rows[rowSize:], int(end)
	row.fields, row.line, row.cells.data, row.cells.heap = fields, int(line), data, b.heap
	for i := range fields {
		if data[i*cellSize+cellSize-1] >= 0x80 { // A cell whose top bit is set holds a cell.Decimal.
			fields[i] = packed
		} else if text, ok := b.text(binary.LittleEndian.Uint64(data[i*cellSize:])); ok {
			fields[i] = text
		} else {
			row.err = errDamaged
		}
	}
}

// skipNumbers skips the next row without decoding it. It does so only if the row has the given number of fields, and if
// both its first field and the field at the given index are short numbers (cell.Decimal). It returns the row's line
// number, and whether it skipped the row.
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

// text returns the text that a cell refers to in the heap. The cell must not be a Decimal. ok is false if the block is
// corrupt.
func (b *block) text(word uint64) (text string, ok bool) {
	var size uint64
	for at, shift := word/2+word%2*cell.PlainSize, 0; at < uint64(len(b.heap)); at, shift = at+1, shift+7 {
		size |= uint64(b.heap[at]&0x7f) << (shift & 63)
		if b.heap[at] < 0x80 {
			text = b.heap[at+1:]
			return text[:min(size, uint64(len(text)))], size <= uint64(len(text))
		}
	}
	return "", false
}

// cells holds the parsed fields of one row, in the column order of its file. The zero value has no fields.
type cells struct {
	data []byte
	heap string
}

// decimal returns field i if it was parsed as a short number (cell.Decimal), and 0 otherwise.
func (c *cells) decimal(i int) cell.Decimal {
	if uint(i) >= uint(len(c.data)/cellSize) {
		return 0
	}
	word := binary.LittleEndian.Uint64(c.data[i*cellSize:])
	return cell.Decimal(word & uint64(int64(word)>>63))
}

// plain returns field i parsed as a plain number. If the row has already been parsed, it uses the stored result, and
// otherwise it parses the given text. The field must not be stored as a cell.Decimal.
func (c *cells) plain(i int, text string) cell.Plain {
	if uint(i) >= uint(len(c.data)/cellSize) {
		return cell.ParsePlain(text)
	}
	if word := binary.LittleEndian.Uint64(c.data[i*cellSize:]); word%2 == 1 {
		return cell.DecodePlain(c.heap[word/2:])
	}
	return cell.Plain{}
}

// unpack formats the text of each field that was parsed as a short number (cell.Decimal). Until then, such a field
// holds only a placeholder.
func (c *cells) unpack(fields []string) {
	for i := range fields {
		if d := c.decimal(i); d != 0 {
			fields[i] = d.String()
		}
	}
}

// unpackMarkers converts each Decimal that equals one of the markers back into text. The markers are numbers that stand
// for a missing value, such as -999, and must not be read as numbers.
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
