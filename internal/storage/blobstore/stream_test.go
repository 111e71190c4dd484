package blobstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// output returns a file of several chunks.
func output(t *testing.T, fill byte) (File, Content) {
	content := Generated(func(w io.Writer) error {
		_, err := w.Write(bytes.Repeat([]byte{fill}, 5*chunkBytes/2))
		return err
	})
	f, err := content.Describe()
	if err != nil {
		t.Fatal(err)
	}
	return f, content
}

// The beginning of a damaged copy must not spoil the transfer from an intact one.
func TestRepairOfALargeFile(t *testing.T) {
	f, content := output(t, 1)
	bad, good, third := newStore(t, -1), newStore(t, 0), newStore(t, 0)
	from := []Source{{"bad", serve(t, bad, true)}, {"good", serve(t, good, true)}}
	for _, to := range from {
		if _, err := send(t, Output(f, content), to.Conn.(*grpc.ClientConn)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(bad.path("files", f.SHA256), make([]byte, f.Size), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := third.FetchFile(t.Context(), f, from); err != nil || !third.HasFile(f) || bad.HasFile(f) {
		t.Errorf("%v; fetched: %t, damaged copy kept: %t", err, third.HasFile(f), bad.HasFile(f))
	}
	if err := newStore(t, 0).FetchFile(t.Context(), f, from[:1]); !errors.Is(err, ErrLost) {
		t.Errorf("without a copy: %v", err)
	}
}

func TestPinsOutliveTheProcess(t *testing.T) {
	s := newStore(t, 4*chunkBytes)
	model, content := output(t, 1)
	if _, err := send(t, Output(model, content), serve(t, s, true)); errors.Join(err, s.Pin(model)) != nil {
		t.Fatal(err)
	}
	s, err := NewStore(s.dir, s.limit, nil)
	if err != nil {
		t.Fatal(err)
	}
	other, to := Output(output(t, 2)), serve(t, s, true)
	if _, err := send(t, other, to); status.Code(err) != codes.ResourceExhausted || !s.HasFile(model) {
		t.Errorf("a pinned model made room: %v", err)
	}
	if err := s.Unpin(model.SHA256); err != nil || s.HasFile(model) {
		t.Errorf("an unpinned model stays: %v", err)
	}
}
