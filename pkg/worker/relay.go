package worker

import (
	"context"
	"errors"
	"io"
	"slices"
)

// The ranks that lack the newest training state form one chain behind each rank that has it. Each rank forwards the
// bytes while it is still receiving them. Every link therefore carries the state only once, and all transfers end at
// about the same time:
//
//	holder 0 -> behind 0 -> behind 2 -> behind 4
//	holder 1 -> behind 1 -> behind 3

// chain determines from which rank a given rank downloads the newest training state, and whether it must pass the state
// on. The two lists hold the ranks that have the state and the ranks that need it.
//
// The first result is the rank to download from, or -1 if the given rank already has the state. The second result is
// true if another rank downloads from the given rank.
func chain(holders, behind []int, rank int) (source int, copied bool) {
	all := slices.Concat(holders, behind)
	i := slices.Index(all, rank)
	source = -1
	if i >= len(holders) {
		source = all[i-len(holders)]
	}
	return source, i+len(holders) < len(all)
}

var errRelayEnded = errors.New("this worker cannot forward the training state to another worker, because its own download of that " +
	"state has stopped")

// relay forwards a training state to the next rank while this worker is still downloading it. A slow receiver slows the
// download, but a failed receiver does not make the download fail.
type relay struct {
	from io.Reader
	out  *io.PipeReader
	in   *io.PipeWriter
}

// relay offers the training state at the given position to the next rank, before this worker has received it. It
// returns two functions. The first wraps this worker's own download, and forwards the bytes as they are read. The
// second withdraws the offer, and must be called afterwards.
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

// through wraps a download in a reader that also forwards everything it reads to the next rank.
func (r *relay) through(from io.Reader) io.Reader {
	r.from = from
	return r
}

func (r *relay) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if n > 0 {
		// Ignore the error. If the next rank has given up, the write fails immediately and this worker's download
		// continues.
		_, _ = r.in.Write(p[:n])
	}
	if err != nil {
		r.in.CloseWithError(err)
	}
	return n, err
}

// encode copies the training state that this worker is downloading to the writer, as its bytes arrive. Only the first
// call can succeed.
func (r *relay) encode(to io.Writer) error {
	defer r.out.Close()
	_, err := io.Copy(to, r.out)
	return err
}
