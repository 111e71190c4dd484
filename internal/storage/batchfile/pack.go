package batchfile

import (
	"encoding/binary"
	"slices"
)

// Each channel of an 8-bit image has at most 256 distinct values, even after it was scaled and normalized to float32.
// Such a channel is packed: the header holds a lookup table of the channel's bit patterns across the whole batch, and
// each record stores a one-byte index per value.
//
// A record is divided into consecutive spans, each of which is either packed with its own table or stored unchanged.
// The header describes them as follows:
//
//	the size of this description in bytes, and then for each span:
//	    its stored size in one record
//	    the number of entries in its table, or 0 if it is not packed
//	    the entries

const (
	tableEntries = 256
	// maxChannels limits the number of lookup tables per array, and maxTables the number per batch. The limits keep the
	// header small, since every worker receives all of it.
	maxChannels, maxTables = 64, 256
	// maxRowChannels is the largest number of rows that a matrix may have for each row to be packed as a separate
	// channel. Such a matrix is typically a multichannel signal.
	maxRowChannels = 8

	spanBytes     = 8 // spanBytes is the size of a span's description in the header, excluding its table.
	maxSpansBytes = (2*maxTables+1)*spanBytes + 4*maxTables*tableEntries
)

// span describes a contiguous range of each record, which is either packed with a lookup table or stored unchanged.
type span struct {
	bytes   int // bytes is the span's stored size in one record.
	entries int // entries is the number of values in the lookup table, or 0 if the span is not packed.
	table   [tableEntries]uint32
}

// plainBytes returns the size of the span when it is unpacked.
func (s *span) plainBytes() int {
	if s.entries > 0 {
		return 4 * s.bytes
	}
	return s.bytes
}

// unpack appends the unpacked form of some of the span's stored bytes to a slice, and returns the extended slice. In a
// packed span, each stored byte is an index into the lookup table.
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

// column holds the same byte range of every record in a batch, in stored form. The range is one span of the record, or
// part of a span.
type column struct {
	span
	data   []byte
	stride int
}

func (c *column) record(i int) []byte { return c.data[i*c.stride:][:c.bytes] }

// channels returns the number of channels into which a record of the array is divided for packing, or 0 if the array
// cannot be packed. All axes before the last two count as channels. For example, an image of shape (channels, height,
// width) gets one lookup table per color channel, and a video one per frame and color channel. A record that would have
// more than maxChannels channels is treated as a single channel.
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

// pack divides the records into columns, one for each channel. It packs a column with a lookup table if that at least
// halves its size.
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

// slotBits is log2 of the hash table's size. The table is kept very sparse, because each collision costs a mispredicted
// branch.
const slotBits = 14

// indexer builds the lookup table of a channel. It is a hash table with linear probing that maps each value to its
// index in the lookup table.
type indexer struct {
	// slots is the hash table. An empty slot is 0. A used slot holds a value's bit pattern plus one in its upper bits,
	// and the value's index in the lookup table in its lowest byte.
	slots [1 << slotBits]uint64
	span
}

// pack replaces a column's values with one-byte indices into a lookup table. It returns false and leaves the column
// unchanged if there are too many distinct values.
func (x *indexer) pack(c *column, records int) bool {
	*x = indexer{span: span{bytes: c.bytes / 4}}
	limit := min(tableEntries, (records*x.bytes-2*spanBytes)/4)

	// Try a short prefix first. Most channels that cannot be packed fail here, before anything is allocated.
	var probe [4 * tableEntries]byte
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

// add looks up the first len(indices) values and stores their table indices, adding new values to the table. It returns
// false if the table would exceed limit entries.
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

// encodeSpans encodes the section of a batch header that holds the lookup tables. It returns nil if no column is
// packed.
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

// appendSpans parses the span descriptions of a header, and appends them to spans. Their unpacked sizes must add up to
// recordBytes.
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
