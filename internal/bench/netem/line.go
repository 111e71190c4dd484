package netem

import (
	"io"
	"net"
	"time"
)

// These constants size the buffer that holds the delayed data of one direction of a connection.
const (
	pieceSize = 64 << 10
	pieces    = 256 // pieces limits the data that is in flight or unread to 16 MiB.
)

// ahead is how long before the link becomes free the next piece of data is read from the sender. It must be longer than
// the time by which a busy machine may wake up late, or the link would stand idle.
const ahead = 10 * time.Millisecond

// piece is a chunk of bytes in flight on the emulated link.
type piece struct {
	data []byte
	due  time.Time // due is the time at which the piece arrives.
}

// carry copies bytes from one connection to another, delaying them according to the link's rate and latency. When
// either connection ends, it closes both.
//
//	from -> reader -> pieces in flight -> writer -> to
func (c *card) carry(to io.WriteCloser, from net.Conn) {
	way, spare, over := make(chan piece, pieces), make(chan []byte, pieces+2), make(chan struct{})
	go func() {
		defer from.Close()
		defer to.Close()
		defer close(over)
		for p := range way {
			time.Sleep(time.Until(p.due))
			if _, err := to.Write(p.data); err != nil {
				return
			}
			spare <- p.data[:cap(p.data)]
		}
	}()
	defer close(way)
	for {
		var data []byte
		select {
		case data = <-spare:
		default:
			data = make([]byte, pieceSize)
		}
		n, err := from.Read(data)
		if n > 0 {
			sent := c.send(n)
			select {
			case way <- piece{data[:n], sent.Add(c.link.Latency)}:
			case <-over:
				return
			}
			time.Sleep(time.Until(sent) - ahead)
		}
		if err != nil {
			return
		}
	}
}
