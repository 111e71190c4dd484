package ringlink

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrFrame means that a neighbour sent something other than the expected segment. The data may be corrupt, may belong
// to another generation of the ring, or may come from a rank that is out of sync. The ring cannot be used after this
// error.
var ErrFrame = errors.New("another worker sent all-reduce data that this worker did not expect")

// Kind is the type of the numbers in a segment.
type Kind uint32

// These are the kinds of payload that a segment can carry.
const (
	Int32    Kind = 1
	Float32  Kind = 2
	Packed   Kind = 3 // int32 values, bit-packed in blocks
	Gathered Kind = 4 // int32 values of an all-gather, which are copied and not summed
)

// String returns a readable name for the kind, such as "int32" or "packed int32".
func (k Kind) String() string {
	switch k {
	case Int32:
		return "int32"
	case Float32:
		return "float32"
	case Packed:
		return "packed int32"
	case Gathered:
		return "gathered int32"
	}
	return fmt.Sprintf("kind %d", uint32(k))
}

// Header precedes the payload of every segment. The receiver compares it with the header that it expects, to detect
// ranks that are out of sync.
type Header struct {
	Generation uint64 // Generation identifies the set of ring members that the sender belongs to.
	Operation  uint64 // Operation is the number of operations that the sender has already run in this generation.
	Elements   uint64 // Elements is the length of the whole vector.
	Kind       Kind   // Kind is the type of the numbers in the payload.
	Block      uint32 // Block is the index of the vector's block that the segment belongs to.
	Round      uint32 // Round is the index of the round, from 0 to 2*(size-1)-1.
	Segment    uint32 // Segment is the index of the segment within its chunk.
	Bytes      uint32 // Bytes is the length of the payload.
}

// HeaderSize is the length of an encoded Header in bytes.
const HeaderSize = 48

// magic is the first four bytes of every frame. It identifies the version of the frame format.
const magic = 0x4c4b5331 // "LKS1"

// Put encodes h into the first HeaderSize bytes of b.
func (h Header) Put(b []byte) {
	_ = b[HeaderSize-1]
	le := binary.LittleEndian
	le.PutUint32(b[0:], magic)
	le.PutUint64(b[4:], h.Generation)
	le.PutUint64(b[12:], h.Operation)
	le.PutUint64(b[20:], h.Elements)
	le.PutUint32(b[28:], uint32(h.Kind))
	le.PutUint32(b[32:], h.Block)
	le.PutUint32(b[36:], h.Round)
	le.PutUint32(b[40:], h.Segment)
	le.PutUint32(b[44:], h.Bytes)
}

// ParseHeader decodes the header at the start of b, and checks it against size, the length of the whole frame in bytes.
// All errors wrap ErrFrame.
func ParseHeader(b []byte, size int) (Header, error) {
	if len(b) < HeaderSize || size < HeaderSize {
		return Header{}, fmt.Errorf("%w: a frame of %d bytes is shorter than its header of %d bytes", ErrFrame, min(size, len(b)), HeaderSize)
	}
	le := binary.LittleEndian
	if m := le.Uint32(b); m != magic {
		return Header{}, fmt.Errorf("%w: the frame begins with %#08x, but this version of lockstep expects %#08x: run the same version on every worker", ErrFrame, m, magic)
	}
	h := Header{
		Generation: le.Uint64(b[4:]),
		Operation:  le.Uint64(b[12:]),
		Elements:   le.Uint64(b[20:]),
		Kind:       Kind(le.Uint32(b[28:])),
		Block:      le.Uint32(b[32:]),
		Round:      le.Uint32(b[36:]),
		Segment:    le.Uint32(b[40:]),
		Bytes:      le.Uint32(b[44:]),
	}
	if int64(h.Bytes) != int64(size-HeaderSize) {
		return Header{}, fmt.Errorf("%w: its header announces %d bytes of data, but %d arrived", ErrFrame, h.Bytes, size-HeaderSize)
	}
	return h, nil
}

// Match returns nil if the received header equals the expected header. Otherwise it returns an error that describes the
// most informative difference.
func Match(got, want Header) error {
	if got == want {
		return nil
	}
	mismatch := func(what string, got, want any) error {
		return fmt.Errorf("%w: its header has %s %v, but %v was expected", ErrFrame, what, got, want)
	}
	switch {
	case got.Generation != want.Generation:
		return mismatch("generation", got.Generation, want.Generation)
	case got.Operation != want.Operation:
		return mismatch("operation", got.Operation, want.Operation)
	case got.Kind != want.Kind:
		return mismatch("element type", got.Kind, want.Kind)
	case got.Elements != want.Elements:
		return mismatch("vector length", got.Elements, want.Elements)
	case got.Block != want.Block:
		return mismatch("block", got.Block, want.Block)
	case got.Round != want.Round:
		return mismatch("round", got.Round, want.Round)
	case got.Segment != want.Segment:
		return mismatch("segment", got.Segment, want.Segment)
	}
	return mismatch("payload size", got.Bytes, want.Bytes)
}
