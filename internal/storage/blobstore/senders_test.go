package blobstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A user becomes a sender by all bytes of a file, not by those that complete another user's transfer.
func TestSendersSendEveryByte(t *testing.T) {
	s, err := NewStore(t.TempDir(), 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	f := File{fmt.Sprintf("%x", sha256.Sum256([]byte("abcdef"))), 6}
	for i, c := range []struct {
		user   string
		have   int64 // what Missing says before; -1 if nothing is missing
		offset int64
		data   string
		err    error
		sender bool
	}{
		{"sue", 0, 0, "abc", nil, false},
		{"ben", 0, 3, "de", errGap, false},
		{"sue", 3, 3, "def", nil, true},
		{"ben", 0, 6, "", errGap, false},
		{"ben", 0, 0, "xxxxxx", ErrDiffers, false},
		{"ben", 0, 0, "abcd", nil, false},
		{"ben", 4, 2, "cdef", nil, true},
		{"ben", -1, 0, "abcdef", nil, true},
		{"be", 0, 0, "a", nil, false},
	} {
		server := &Server{Store: s, Accepts: true, Sender: func(context.Context) Sender { return Sender{Name: c.user} }}
		answer, err := server.Missing(t.Context(), &pb.MissingRequest{Files: Parts([]File{f})})
		if missing := answer.GetFiles(); err != nil || (len(missing) == 0) != (c.have < 0) || len(missing) > 0 && missing[0].Have != c.have {
			t.Fatalf("step %d: missing %v, %v", i, missing, err)
		}
		err = s.writeFor(t.Context(), c.user, f, &pb.FileChunk{Offset: c.offset, Data: []byte(c.data)})
		if sender := len(s.NotSentBy(c.user, []File{f}, nil)) == 0; !errors.Is(err, c.err) || sender != c.sender {
			t.Fatalf("step %d: %v, sender %v", i, err, sender)
		}
	}
	if err := errors.Join(s.remove([]File{f}), s.Scrub(t.Context())); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(s.path("senders", "")); len(left) > 0 || err != nil {
		t.Errorf("senders of a file that is gone: %v, %v", left, err)
	}
}
