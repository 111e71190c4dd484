package worker

import (
	"context"
	"errors"
	"io"
	"slices"
)

// The ranks that lack the state form one chain behind each rank that has it. Each passes the bytes on while
// it receives them, so every link carries the state once, and all transfers end at about the same time:
//
//	holder 0 -> behind 0 -> behind 2 -> behind 4
//	holder 1 -> behind 1 -> behind 3

// chain returns the rank from which a rank copies the state, or -1 if it is one of the holders, and whether
// another rank copies from it.
func chain(holders, behind []int, rank int) (source int, copied bool) {
	all := slices.Concat(holders, behind)
	i := slices.Index(all, rank)
	if source = -1; i >= len(holders) {
		source = all[i-len(holders)]
	}
	return source, i+len(holders) < len(all)
}

var errRelayEnded = errors.New("the transfer of the state to this worker has ended")

// relay passes one transfer of a state on. The receiver sets the pace, but its failure does not fail the transfer.
type relay struct {
	from io.Reader
	out  *io.PipeReader
	in   *io.PipeWriter
}

// relay offers the state at a position while it arrives through the returned function. The caller must call withdraw.
func (g *generation) relay(ctx context.Context, at position) (through func(io.Reader) io.Reader, withdraw func()) {
	r := &relay{}
	r.out, r.in = io.Pipe()
	stop := context.AfterFunc(ctx, r.end)
	unpublish := g.publish(g.wanted(at), g.replica.bytes, r.encode)
	return r.through, func() {
		stop()
		r.end()
		unpublish()
	}
}

func (r *relay) end() { r.in.CloseWithError(errRelayEnded) }

// through returns a reader whose bytes are passed on.
func (r *relay) through(from io.Reader) io.Reader {
	r.from = from
	return r
}

func (r *relay) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if n > 0 {
		_, _ = r.in.Write(p[:n]) // fails at once if the receiver has given up
	}
	if err != nil {
		r.in.CloseWithError(err)
	}
	return n, err
}

// encode writes the bytes as they arrive. A second call fails.
func (r *relay) encode(to io.Writer) error {
	defer r.out.Close()
	_, err := io.Copy(to, r.out)
	return err
}
