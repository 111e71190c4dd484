package torchfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// These limits bound the total size of a file's pickles, and the length of a string in them. A tensor's description
// takes about 150 bytes.
const (
	maxPickleBytes = 8 << 20
	maxString      = 1 << 12
)

// These types represent unpickled Python values. The other possible values are nil, bool, int64, string, and the
// PyTorch types in constructors.go.
type (
	tuple  []any
	list   struct{ items []any }
	dict   struct{ items []any } // The items alternate between keys and values.
	unused struct{}              // unused is a placeholder for a float, or for an integer of more than 64 bits.
)

// byName returns the entries whose keys are strings.
func (d *dict) byName() map[string]any {
	entries := map[string]any{}
	for pair := range slices.Chunk(d.items, 2) {
		if name, ok := pair[0].(string); ok {
			entries[name] = pair[1]
		}
	}
	return entries
}

// unpickler interprets the subset of pickle opcodes that protocols 2 to 5 use for a state dict. Python's pickletools
// module documents the opcodes. After the first error, the unpickler's methods return zero values.
type unpickler struct {
	r        *bufio.Reader
	offset   int64 // offset is the number of bytes read so far.
	copied   int   // copied is the number of entries that have been copied from lists into dicts.
	stack    []any
	marks    []int
	memo     map[uint64]any
	storages map[string]storage
	err      error
}

func newUnpickler(r io.Reader) *unpickler {
	return &unpickler{r: bufio.NewReaderSize(r, maxString), storages: map[string]storage{}}
}

func (u *unpickler) fail(err error) {
	if u.err == nil {
		u.err = err
	}
}

// expect records an error if the condition is false. It reports whether the unpickler is still free of errors.
func (u *unpickler) expect(ok bool) bool {
	if !ok && u.err == nil {
		u.err = damaged(fmt.Sprintf("its pickle is invalid at byte %d", u.offset))
	}
	return u.err == nil
}

// load reads one pickle.
func (u *unpickler) load() (any, error) {
	u.stack, u.marks, u.memo = nil, nil, map[uint64]any{}
	for op := byte(u.uint(1)); op != '.' && u.err == nil; op = byte(u.uint(1)) {
		if v, ok := u.literal(op); ok {
			u.stack = append(u.stack, v)
		} else if v, ok := u.compound(op); ok {
			u.stack = append(u.stack, v)
		} else {
			u.statement(op)
		}
	}
	return u.top(), u.err
}

// text reads the next n bytes as a string.
func (u *unpickler) text(n uint64) string {
	if n > maxString || u.offset+int64(n) > maxPickleBytes {
		u.fail(malformed("its pickled metadata is too large (the limits are %d bytes in total and %d per string); %s",
			maxPickleBytes, maxString, resave))
	}
	if u.err != nil {
		return ""
	}
	data, err := u.r.Peek(int(n))
	if errors.Is(err, io.EOF) {
		err = damaged("its pickle ends early")
	}
	u.fail(err)
	text := string(data)
	_, _ = u.r.Discard(len(data)) // Ignore the error: Peek has already buffered these bytes.
	u.offset += int64(len(data))
	return text
}

// uint reads an n-byte little-endian integer. Only its first 8 bytes are used.
func (u *unpickler) uint(n uint64) uint64 {
	var data [8]byte
	copy(data[:], u.text(n))
	return binary.LittleEndian.Uint64(data[:])
}

func (u *unpickler) line() string {
	var line strings.Builder
	for c := u.text(1); c != "\n" && u.expect(line.Len() < maxString); c = u.text(1) {
		line.WriteString(c)
	}
	return line.String()
}

// pop removes the top n values from the stack, and returns them.
func (u *unpickler) pop(n int) tuple {
	floor, values := 0, make(tuple, n)
	if len(u.marks) > 0 {
		floor = u.marks[len(u.marks)-1]
	}
	if rest := len(u.stack) - n; u.expect(rest >= floor) {
		copy(values, u.stack[rest:])
		u.stack = u.stack[:rest]
	}
	return values
}

// popMarked pops and returns all values that were pushed since the last MARK opcode, and removes the mark.
func (u *unpickler) popMarked() tuple {
	if !u.expect(len(u.marks) > 0) {
		return nil
	}
	values := u.pop(len(u.stack) - u.marks[len(u.marks)-1])
	u.marks = u.marks[:len(u.marks)-1]
	return values
}

func (u *unpickler) top() any {
	if !u.expect(len(u.stack) > 0) {
		return nil
	}
	return u.stack[len(u.stack)-1]
}

// literal executes an opcode that creates a value without using the stack. ok is false for any other opcode.
func (u *unpickler) literal(op byte) (v any, ok bool) {
	switch op {
	case 'N': // NONE
		return nil, true
	case 0x88, 0x89: // NEWTRUE, NEWFALSE
		return op == 0x88, true
	case 'K': // BININT1
		return int64(u.uint(1)), true
	case 'M': // BININT2
		return int64(u.uint(2)), true
	case 'J': // BININT
		return int64(int32(u.uint(4))), true
	case 0x8a: // LONG1
		n := u.uint(1)
		if x := u.uint(n); n <= 8 {
			return int64(x<<(64-8*n)) >> (64 - 8*n), true
		}
		return unused{}, true
	case 'G': // BINFLOAT
		u.text(8)
		return unused{}, true
	case 'U', 0x8c: // SHORT_BINSTRING, SHORT_BINUNICODE
		return u.text(u.uint(1)), true
	case 'T', 'X': // BINSTRING, BINUNICODE
		return u.text(u.uint(4)), true
	case ']': // EMPTY_LIST
		return &list{}, true
	case '}': // EMPTY_DICT
		return &dict{}, true
	case 'c': // GLOBAL
		return u.global(u.line(), u.line()), true
	}
	return nil, false
}

// compound executes an opcode that creates a value from earlier values, on the stack or in the memo. ok is false for
// any other opcode.
func (u *unpickler) compound(op byte) (v any, ok bool) {
	switch op {
	case ')': // EMPTY_TUPLE
		return tuple{}, true
	case 0x85, 0x86, 0x87: // TUPLE1 to TUPLE3
		return u.pop(int(op) - 0x84), true
	case 't': // TUPLE
		return u.popMarked(), true
	case 'h': // BINGET
		return u.recall(u.uint(1)), true
	case 'j': // LONG_BINGET
		return u.recall(u.uint(4)), true
	case 0x93: // STACK_GLOBAL
		names := u.pop(2)
		return u.global(as[string](u, names[0]), as[string](u, names[1])), true
	case 'R': // REDUCE
		call := u.pop(2)
		return u.construct(as[constructor](u, call[0]), as[tuple](u, call[1])), true
	case 'Q': // BINPERSID
		return u.storage(as[tuple](u, u.pop(1)[0])), true
	}
	return nil, false
}

// statement executes an opcode that does not create a value.
func (u *unpickler) statement(op byte) {
	switch op {
	case 0x80: // PROTO
		u.text(1)
	case 0x95: // FRAME
		u.text(8)
	case '(': // MARK
		u.marks = append(u.marks, len(u.stack))
	case 'q': // BINPUT
		u.memo[u.uint(1)] = u.top()
	case 'r': // LONG_BINPUT
		u.memo[u.uint(4)] = u.top()
	case 0x94: // MEMOIZE
		u.memo[uint64(len(u.memo))] = u.top()
	case 'a': // APPEND
		u.appendItems(u.pop(1))
	case 'e': // APPENDS
		u.appendItems(u.popMarked())
	case 's': // SETITEM
		u.setItems(u.pop(2))
	case 'u': // SETITEMS
		u.setItems(u.popMarked())
	case 'b': // BUILD sets a state dict's _metadata attribute, which holds module versions that we do not need.
		u.pop(1)
		as[*dict](u, u.top())
	default:
		u.fail(malformed("it uses a pickle feature that lockstep does not support (opcode %#02x at byte %d); %s", op, u.offset-1, resave))
	}
}

// as converts an unpickled value to type T, and records an error if the value has another type.
func as[T any](u *unpickler, v any) T {
	x, ok := v.(T)
	u.expect(ok)
	return x
}

func (u *unpickler) recall(key uint64) any {
	v, ok := u.memo[key]
	u.expect(ok)
	return v
}

func (u *unpickler) appendItems(items tuple) {
	if l := as[*list](u, u.top()); u.err == nil {
		l.items = append(l.items, items...)
	}
}

func (u *unpickler) setItems(items tuple) {
	if d := as[*dict](u, u.top()); u.expect(len(items)%2 == 0) {
		d.items = append(d.items, items...)
	}
}
