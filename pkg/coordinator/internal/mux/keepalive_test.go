package mux

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"golang.org/x/net/http2"
)

// FuzzFrameTracker cuts frames of a real framer into random pieces.
func FuzzFrameTracker(f *testing.F) {
	for seed := range uint64(20) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		var stream bytes.Buffer
		random, out, gaps := rand.New(rand.NewPCG(seed, 0)), http2.NewFramer(&stream, nil), map[int]bool{}
		for range 50 {
			var err error
			switch payload := make([]byte, random.IntN(3)*random.IntN(200)); random.IntN(3) {
			case 0:
				err = out.WriteData(1, false, payload)
			case 1:
				err = out.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: payload, EndHeaders: true})
			default:
				err = errors.Join(out.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: payload}),
					out.WriteContinuation(1, false, payload), out.WriteContinuation(1, true, payload))
			}
			if gaps[stream.Len()] = true; err != nil {
				t.Fatal(err)
			}
		}
		var tracker frameTracker
		for at := 0; stream.Len() > 0; {
			piece := stream.Next(1 + random.IntN(2)*random.IntN(30))
			tracker.advance(piece)
			if at += len(piece); tracker.between() != gaps[at] {
				t.Fatalf("between frames after %d bytes: %v, want %v", at, tracker.between(), gaps[at])
			}
		}
	})
}

func TestAckFrameIsAnAnswerToAPing(t *testing.T) {
	frame, err := http2.NewFramer(nil, bytes.NewBufferString(ackFrame)).ReadFrame()
	if ping, ok := frame.(*http2.PingFrame); err != nil || !ok || !ping.IsAck() {
		t.Errorf("%v, %v", frame, err)
	}
}
