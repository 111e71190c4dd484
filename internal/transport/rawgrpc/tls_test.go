package rawgrpc

import (
	"bytes"
	"net"
	"testing"
)

// recorder is a connection that keeps what is written to it.
type recorder struct {
	net.Conn
	writes [][]byte
}

func (r *recorder) Write(p []byte) (int, error) {
	r.writes = append(r.writes, bytes.Clone(p))
	return len(p), nil
}

func TestBatcherJoinsWrites(t *testing.T) {
	socket := &recorder{}
	b := &batcher{Conn: socket}
	write := func(p []byte) {
		if n, err := b.Write(p); n != len(p) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(p), err)
		}
	}
	half := bytes.Repeat([]byte("x"), batchSize/2)
	write([]byte("before"))
	b.begin()
	for _, p := range [][]byte{half, half, []byte("a"), []byte("b")} {
		write(p)
	}
	if err := b.end(); err != nil {
		t.Fatal(err)
	}
	write([]byte("after"))
	same(t, socket.writes, [][]byte{[]byte("before"), bytes.Repeat(half, 2), []byte("ab"), []byte("after")})
}
