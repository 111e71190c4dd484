package batchfile

import (
	"encoding/binary"
	"slices"
)

// An image of 8 bits has at most 256 values in each channel, also after it was scaled and normalized. Such a channel
// is packed: the header has a table of its bit patterns in the whole batch, and a record has one byte for each value.
//
//	spans   their bytes; then for each: its bytes in a packed record, the entries of its table, those entries
//
// The spans cover a record in order. One without entries is stored as it is.

const (
	tableEntries = 256
	// An array has at most maxChannels, and a batch maxTables, because every worker gets the whole header.
	maxChannels, maxTables = 64, 256
	// maxRowChannels is the number of rows up to which those of a matrix count as channels, as in a signal.
	maxRowChannels = 8

	spanBytes     = 8 // in the header, without the entries
	maxSpansBytes = (2*maxTables+1)*spanBytes + 4*maxTables*tableEntries
)

// span is a part of a record.
type span struct {
	bytes   int // as stored
	entries int // 0 if it is not packed
	table   [tableEntries]uint32
}

// plainBytes returns the size of the span when it is unpacked.
func (s *span) plainBytes() int {
	if s.entries > 0 {
		return 4 * s.bytes
	}
	return s.bytes
}

// unpack appends the plain form of some stored bytes of the span.
func (s *span) unpack(to, stored []byte) []byte {
	if s.entries == 0 {
		return append(to, stored...)
	}

	start := len(to)
	to = slices.Grow(to, 4*len(stored))[:start+4*len(stored)]
	plain, table := to[start:], &s.table
	for ; len(stored) >= 4 && len(plain) >= 16; stored, plain = stored[4:], plain[16:] {
		binary.LittleEndian.PutUint32(plain, table[stored[0]])
		binary.LittleEndian.PutUint32(plain[4:], table[stored[1]])
		binary.LittleEndian.PutUint32(plain[8:], table[stored[2]])
		binary.LittleEndian.PutUint32(plain[12:], table[stored[3]])
	}
	for i, index := range stored {
		binary.LittleEndian.PutUint32(plain[4*i:], table[index])
	}
	return to
}

// column has the stored bytes of one span, or of a part of it, for all records.
type column struct {
	span
	data   []byte
	stride int
}

func (c *column) record(i int) []byte { return c.data[i*c.stride:][:c.bytes] }

// channels returns the number of equal parts of a record that may each get a table, or 0. They are the axes
// before the last two, as in (C, H, W) and (T, C, H, W).
func (a Array) channels() int {
	if a.DType != "F32" || a.Bytes == 0 || a.Bytes%4 != 0 {
		return 0
	}

	leading := a.Shape[:max(len(a.Shape)-2, 0)]
	if len(a.Shape) == 2 && a.Shape[0] <= maxRowChannels {
		leading = a.Shape[:1]
	}
	n := 1
	for _, length := range leading {
		if length < 1 || length > maxChannels/n {
			return 1
		}
		n *= length
	}
	if a.Bytes%(4*n) != 0 {
		return 1
	}
	return n
}

// pack divides the records into columns, and packs those that take at most half of their bytes then.
func pack(records int, arrays []Array) (columns []*column) {
	var index indexer
	tables := 0
	for _, a := range arrays {
		n := a.channels()
		if n == 0 || tables+n > maxTables {
			columns = append(columns, &column{span: span{bytes: a.Bytes}, data: a.Data, stride: a.Bytes})
			continue
		}

		for channel := range n {
			c := &column{span: span{bytes: a.Bytes / n}, data: a.Data[channel*a.Bytes/n:], stride: a.Bytes}
			if index.pack(c, records) {
				tables++
			}
			columns = append(columns, c)
		}
	}
	return columns
}

// slotBits keeps the hash table so sparse that collisions, which are mispredicted branches, are rare.
const slotBits = 14

// indexer is a hash table from the values of a channel to their indices, with linear probing.
type indexer struct {
	slots [1 << slotBits]uint64 // 0, or (value+1)<<8 | index
	span
}

// pack replaces the values of a column by indices, unless they are too many.
func (x *indexer) pack(c *column, records int) bool {
	*x = indexer{span: span{bytes: c.bytes / 4}}
	limit := min(tableEntries, (records*x.bytes-2*spanBytes)/4)

	var probe [4 * tableEntries]byte // most other channels fail here, before any allocation
	if !x.add(probe[:min(len(probe), x.bytes)], c.record(0), limit) {
		return false
	}

	indices := make([]byte, records*x.bytes)
	for i := range records {
		if !x.add(indices[i*x.bytes:][:x.bytes], c.record(i), limit) {
			return false
		}
	}
	*c = column{span: x.span, data: indices, stride: x.bytes}
	return true
}

// add fills indices with those of the first values. It returns false if the table would exceed limit entries.
func (x *indexer) add(indices, values []byte, limit int) bool {
	for i := range indices {
		value := binary.LittleEndian.Uint32(values[4*i : 4*i+4 : 4*i+4])
		key := (uint64(value) + 1) << 8
		at := value * 0x9e3779b1 >> (32 - slotBits)

		slot := x.slots[at]
		for slot^key > 0xff {
			if slot != 0 {
				at = (at + 1) % (1 << slotBits)
			} else if x.entries < limit {
				x.slots[at], x.table[x.entries] = key|uint64(x.entries), value
				x.entries++
			} else {
				return false
			}
			slot = x.slots[at]
		}
		indices[i] = byte(slot)
	}
	return true
}

// encodeSpans returns that part of the header, or nil if no column is packed.
func encodeSpans(columns []*column) []byte {
	if !slices.ContainsFunc(columns, func(c *column) bool { return c.entries > 0 }) {
		return nil
	}

	b := make([]byte, 4)
	for i := 0; i < len(columns); i++ {
		c, bytes := columns[i], columns[i].bytes
		for c.entries == 0 && i+1 < len(columns) && columns[i+1].entries == 0 {
			i++
			bytes += columns[i].bytes
		}

		b = binary.LittleEndian.AppendUint32(b, uint32(bytes))
		b = binary.LittleEndian.AppendUint32(b, uint32(c.entries))
		for _, value := range c.table[:c.entries] {
			b = binary.LittleEndian.AppendUint32(b, value)
		}
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// appendSpans parses the spans of a header, which must cover a record of recordBytes.
func appendSpans(spans []span, b []byte, recordBytes int) ([]span, error) {
	for len(b) > 0 {
		if len(b) < spanBytes || len(spans) > 2*maxTables {
			return spans, ErrDamaged
		}
		bytes, entries := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
		b = b[spanBytes:]
		if bytes > maxRecordBytes || entries > tableEntries || len(b) < 4*int(entries) {
			return spans, ErrDamaged
		}

		s := span{bytes: int(bytes), entries: int(entries)}
		for i := range s.entries {
			s.table[i] = binary.LittleEndian.Uint32(b[4*i:])
		}
		spans, b = append(spans, s), b[4*s.entries:]
		recordBytes -= s.plainBytes()
	}

	if recordBytes != 0 {
		return spans, ErrDamaged
	}
	return spans, nil
}
