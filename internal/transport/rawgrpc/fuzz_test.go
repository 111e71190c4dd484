package rawgrpc

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/metadata"
)

// script is a connection that has received some bytes, and nothing after them.
type script struct {
	net.Conn // nil
	in       *bytes.Reader
	out      bytes.Buffer
}

func newScript(b []byte) *script { return &script{in: bytes.NewReader(b)} }

func (s *script) Read(p []byte) (int, error)       { return s.in.Read(p) }
func (s *script) Write(p []byte) (int, error)      { return s.out.Write(p) }
func (s *script) Close() error                     { return nil }
func (s *script) SetDeadline(time.Time) error      { return nil }
func (s *script) SetReadDeadline(time.Time) error  { return nil }
func (s *script) SetWriteDeadline(time.Time) error { return nil }
func (s *script) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

// said returns what a Call writes that sends the messages.
func said(t testing.TB, all ...[]byte) []byte {
	conn := newScript(nil)
	c, err := Start(conn, method, metadata.Pairs("said", "this"))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		if err := c.Send(nil, m); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.CloseSend(); err != nil {
		t.Fatal(err)
	}
	return conn.out.Bytes()
}

// TestAnyFrames: messages arrive however the sender cuts them into frames, with
// padding and with other frames between them.
func TestAnyFrames(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		var data []byte
		var want [][]byte
		for range r.IntN(5) {
			m := bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(300))
			data = append(binary.BigEndian.AppendUint32(append(data, 0), uint32(len(m))), m...)
			want = append(want, m)
		}
		opening := said(t)
		opening = opening[:len(opening)-headerSize] // without the end
		conn := newScript(nil)
		f := http2.NewFramer(&conn.out, nil)
		for len(data) > 0 {
			n := r.IntN(min(len(data), 50) + 1)
			_ = f.WriteDataPadded(streamID, false, data[:n], make([]byte, r.IntN(20)))
			data = data[n:]
			for range r.IntN(3) {
				between(f, r.IntN(5))
			}
		}
		_ = f.WriteData(streamID, true, nil)
		var got [][]byte
		err := Serve(newScript(append(opening, conn.out.Bytes()...)), method, func(r *Request) (err error) {
			got, err = readAll(r)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		same(t, got, want)
	}
}

// between writes a frame that says nothing about the messages.
func between(f *http2.Framer, kind int) {
	switch kind {
	case 0:
		_ = f.WritePing(false, [8]byte{1})
	case 1:
		_ = f.WriteWindowUpdate(streamID, 10)
	case 2:
		_ = f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 100})
	case 3:
		_ = f.WriteRawFrame(0xbb, 0, streamID, []byte("of a later version"))
	case 4:
		_ = f.WriteSettingsAck()
	}
}

// FuzzServe: no bytes of a caller make Serve panic or hang.
func FuzzServe(f *testing.F) {
	f.Add(said(f, []byte("one"), make([]byte, 100)))
	f.Add(said(f))
	f.Add([]byte(http2.ClientPreface))
	f.Fuzz(func(t *testing.T, sent []byte) {
		conn := newScript(sent)
		if marked, begin, err := peek(conn); err == nil {
			if again, _ := io.ReadAll(&peekedConn{Conn: conn, begin: begin}); !bytes.Equal(again, sent) {
				t.Fatalf("marked %v: after peek the connection has %q, want %q", marked, again, sent)
			}
		}
		_ = Serve(newScript(sent), method, func(r *Request) error {
			_, err := readAll(r)
			return err
		})
	})
}

// FuzzCall: no bytes of a callee make a Call panic or hang.
func FuzzCall(f *testing.F) {
	conn := newScript(said(f))
	_ = Serve(conn, method, func(r *Request) error { return r.Accept(nil) })
	f.Add(conn.out.Bytes())
	f.Add([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
	f.Fuzz(func(t *testing.T, answer []byte) {
		c, err := Start(newScript(answer), method, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Accepted(); err == nil {
			_ = c.Wait()
		}
	})
}
