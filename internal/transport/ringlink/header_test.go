package ringlink

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

var someHeader = Header{Generation: 7, Operation: 3, Elements: 100, Kind: Int32, Block: 1, Round: 2, Segment: 5, Bytes: 8}

func TestHeaderMismatchIsNamed(t *testing.T) {
	for _, c := range []struct {
		want   string
		change func(h *Header)
	}{
		{"generation 6, but 7 was expected", func(h *Header) { h.Generation = 6 }},
		{"operation 4, but 3 was expected", func(h *Header) { h.Operation = 4 }},
		{"vector length 99, but 100 was expected", func(h *Header) { h.Elements = 99 }},
		{"element type float32, but int32 was expected", func(h *Header) { h.Kind = Float32 }},
		{"element type kind 9, but int32 was expected", func(h *Header) { h.Kind = 9 }},
		{"block 0, but 1 was expected", func(h *Header) { h.Block = 0 }},
		{"round 1, but 2 was expected", func(h *Header) { h.Round = 1 }},
		{"segment 6, but 5 was expected", func(h *Header) { h.Segment = 6 }},
		{"payload size 4, but 8 was expected", func(h *Header) { h.Bytes = 4 }},
	} {
		h := someHeader
		c.change(&h)
		if err := Match(h, someHeader); !errors.Is(err, ErrFrame) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
	if err := Match(someHeader, someHeader); err != nil {
		t.Errorf("equal headers: %v", err)
	}
}

// FuzzParseFrame: no frame makes the receiver panic, and one that is accepted means what its bytes say.
func FuzzParseFrame(f *testing.F) {
	good := make([]byte, HeaderSize+8)
	someHeader.Put(good)
	f.Add(good)
	f.Add(good[:HeaderSize-1])
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, frame []byte) {
		h, err := ParseHeader(frame, len(frame))
		if err != nil {
			if !errors.Is(err, ErrFrame) {
				t.Fatalf("error %v is not ErrFrame", err)
			}
			return
		}
		again := make([]byte, HeaderSize)
		h.Put(again)
		if !bytes.Equal(again, frame[:HeaderSize]) || int(h.Bytes) != len(frame)-HeaderSize {
			t.Fatalf("frame %x was read as %+v", frame, h)
		}
	})
}
