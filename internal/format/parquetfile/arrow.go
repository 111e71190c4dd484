package parquetfile

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Parquet has no duration type. pandas and polars therefore store durations as integers, and record their unit in an
// Arrow schema in the file's metadata. These constants locate the unit in that schema, which is a FlatBuffer defined by
// Arrow's Message.fbs and Schema.fbs.
const (
	arrowSchemaKey = "ARROW:schema"

	messageHeader = 2 // These are the slot numbers of fields in the FlatBuffer's tables.
	schemaFields  = 1
	fieldName     = 0
	fieldTypeTag  = 2
	fieldType     = 3
	fieldChildren = 5
	durationUnit  = 0

	durationTag = 18
)

var errArrowSchema = errors.New("its Arrow schema cannot be read")

// durationUnits parses a base64-encoded Arrow schema. For each top-level column, it returns the time units of the
// primitive columns nested in it, in file order. The unit is 0 for a column that is not a duration.
func durationUnits(encoded string) (map[string][]time.Duration, error) {
	b, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(b) < 8 {
		return nil, errArrowSchema
	}
	// Skip the continuation marker that Arrow has written since version 0.15.
	if binary.LittleEndian.Uint32(b) == 0xffffffff {
		b = b[4:]
	}
	f := &flatBuffer{bytes: b[4:], budget: len(b)}
	units := map[string][]time.Duration{}
	for _, column := range f.tables(f.follow(f.slot(f.root(), messageHeader)), schemaFields) {
		name := f.text(column, fieldName)
		// Visit the column's fields depth first, which is the order of the primitive columns in the file.
		for stack := []int{column}; len(stack) > 0 && !f.damaged; {
			field := stack[len(stack)-1]
			children := f.tables(field, fieldChildren)
			slices.Reverse(children)
			stack = append(stack[:len(stack)-1], children...)
			if len(children) == 0 {
				units[name] = append(units[name], f.unitOf(field))
			}
		}
	}
	if f.damaged {
		return nil, errArrowSchema
	}
	return units, nil
}

func (f *flatBuffer) unitOf(field int) time.Duration {
	if tag := f.slot(field, fieldTypeTag); tag == 0 || f.uint(tag, 1) != durationTag {
		return 0
	}
	unit := f.slot(f.follow(f.slot(field, fieldType)), durationUnit)
	if unit == 0 {
		return time.Millisecond // Milliseconds are the default unit, and a FlatBuffer omits default values.
	}
	return [...]time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}[f.uint(unit, 2)%4]
}

// flatBuffer is a minimal reader for the FlatBuffers format. Tables and values are identified by their byte position,
// and position 0 means that a value is absent.
type flatBuffer struct {
	bytes []byte
	// budget is the number of vector elements that may still be read. It stops a damaged buffer that refers to the same
	// vectors again and again.
	budget  int
	damaged bool
}

func (f *flatBuffer) uint(at, size int) int {
	if at < 0 || at > len(f.bytes)-size {
		f.damaged = true
		return 0
	}
	var n [4]byte
	copy(n[:], f.bytes[at:at+size])
	return int(int32(binary.LittleEndian.Uint32(n[:])))
}

func (f *flatBuffer) root() int { return f.uint(0, 4) }

// follow reads the relative offset at the given position, and returns the position that it points to.
func (f *flatBuffer) follow(at int) int {
	if at == 0 {
		return 0
	}
	return at + f.uint(at, 4)
}

// slot returns the position of a field in a FlatBuffer table, or 0 if the field is absent.
func (f *flatBuffer) slot(table, slot int) int {
	if table == 0 {
		return 0
	}
	slots, entry := table-f.uint(table, 4), 4+2*slot
	if entry >= f.uint(slots, 2) || f.uint(slots+entry, 2) == 0 {
		return 0
	}
	return table + f.uint(slots+entry, 2)
}

// vector returns the position of the first element, and the length, of the vector in a FlatBuffer table's slot. The
// last argument is the size of one element in bytes.
func (f *flatBuffer) vector(table, slot, size int) (first, length int) {
	at := f.follow(f.slot(table, slot))
	if at == 0 {
		return 0, 0
	}
	length = f.uint(at, 4)
	f.budget -= length
	if f.damaged || length < 0 || f.budget < 0 || length > (len(f.bytes)-at-4)/size {
		f.damaged = true
		return 0, 0
	}
	return at + 4, length
}

func (f *flatBuffer) text(table, slot int) string {
	first, length := f.vector(table, slot, 1)
	return string(f.bytes[first : first+length])
}

func (f *flatBuffer) tables(table, slot int) (all []int) {
	first, length := f.vector(table, slot, 4)
	for i := range length {
		all = append(all, f.follow(first+4*i))
	}
	return all
}
