package rawgrpc

import (
	"encoding/binary"
	"io"
	"net"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials"
)

// markerSetting is the HTTP/2 setting with which a Call identifies its connection as coming from this package. Its ID
// is in the experimental range, and other servers must ignore it.
const markerSetting http2.SettingID = 0xf4c5

// Dispatch wraps the credentials of a grpc-go server so that connections opened by this package bypass grpc-go. After
// the handshake, those connections are passed to serve. The serve function must not block, and is responsible for
// closing them.
func Dispatch(inner credentials.TransportCredentials, serve func(net.Conn)) credentials.TransportCredentials {
	return &dispatcher{TransportCredentials: inner, serve: serve}
}

type dispatcher struct {
	credentials.TransportCredentials
	serve func(net.Conn)
}

// ServerHandshake implements credentials.TransportCredentials.
func (d *dispatcher) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := d.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	marked, begin, err := peek(conn)
	if err != nil {
		return nil, nil, err
	}
	conn = &peekedConn{Conn: conn, begin: begin}
	if marked {
		d.serve(conn)
		return nil, nil, credentials.ErrConnDispatched
	}
	return conn, info, nil
}

// Clone implements credentials.TransportCredentials.
func (d *dispatcher) Clone() credentials.TransportCredentials {
	return Dispatch(d.TransportCredentials.Clone(), d.serve)
}

// peek reads the first bytes of a connection, and reports whether they contain this package's marker setting. It also
// returns the bytes. It reads only what every client sends without waiting for the server.
func peek(conn net.Conn) (bool, []byte, error) {
	const settings = len(http2.ClientPreface) // The first frame begins right after the client preface.
	b := make([]byte, settings+headerSize+2)
	n, err := io.ReadFull(conn, b[:settings])
	if err != nil || string(b[:n]) != http2.ClientPreface {
		return false, b[:n], err
	}
	if n, err = io.ReadFull(conn, b[settings:settings+headerSize]); err != nil {
		return false, b[:settings+n], err
	}
	empty := b[settings] == 0 && b[settings+1] == 0 && b[settings+2] == 0
	if empty || b[settings+3] != byte(http2.FrameSettings) {
		return false, b[:settings+headerSize], nil
	}
	if _, err = io.ReadFull(conn, b[settings+headerSize:]); err != nil {
		return false, b, err
	}
	return binary.BigEndian.Uint16(b[settings+headerSize:]) == uint16(markerSetting), b, nil
}

// peekedConn is a connection that first replays the bytes that were already read from it.
type peekedConn struct {
	net.Conn
	begin []byte
}

// Read implements net.Conn.
func (b *peekedConn) Read(p []byte) (int, error) {
	if len(b.begin) == 0 {
		return b.Conn.Read(p)
	}
	n := copy(p, b.begin)
	b.begin = b.begin[n:]
	return n, nil
}
