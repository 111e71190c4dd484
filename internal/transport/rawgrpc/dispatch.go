package rawgrpc

import (
	"encoding/binary"
	"io"
	"net"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials"
)

// mark is the setting by which a Call marks its connection. It is of the range
// for experiments, and other servers must ignore it.
const mark http2.SettingID = 0xf4c5

// Dispatch makes credentials for a server of grpc-go. They are inner, but take
// marked connections away from the server and give them to serve, which has to
// return at once and to close them some day.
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

// peek reads the first bytes of a connection, no more than every client sends at
// once, and reports whether it is marked.
func peek(conn net.Conn) (bool, []byte, error) {
	const settings = len(http2.ClientPreface) // where the first frame begins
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
	return binary.BigEndian.Uint16(b[settings+headerSize:]) == uint16(mark), b, nil
}

// peekedConn is a connection whose first bytes were read already.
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
