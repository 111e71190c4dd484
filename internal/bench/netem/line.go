package netem

import (
	"io"
	"net"
	"time"
)

// Sizes of a delay line.
const (
	pieceSize = 64 << 10
	pieces    = 256 // on their way, or not yet read by the receiver: 16 MiB
)

// ahead is how long before its turn a piece is taken from the sender. It must be longer than
// a busy machine oversleeps, or the line stands idle.
const ahead = 10 * time.Millisecond

// piece is what travels together.
type piece struct {
	data []byte
	due  time.Time // when it arrives
}

// carry moves bytes from one connection to another with the delay of the card, until
// either of them ends. Then it closes both.
//
//	from -> reader -> pieces on their way -> writer -> to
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
