package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/bench/netem"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// transport describes the links between ranks.
type transport struct {
	netem.Link
	tcp  bool   // tcp disables shared memory, even if Link sets no limits.
	host string // host is the address that the rank listens on. Empty means loopback.
}

// loopback is the address of ranks that share a network namespace.
const loopback = "127.0.0.1"

// listen listens on a free port.
func (t transport) listen() (net.Listener, error) {
	l, err := net.Listen("tcp", net.JoinHostPort(cmp.Or(t.host, loopback), "0"))
	if err != nil {
		return nil, err
	}
	return t.Listen(l), nil
}

// network reports whether the ranks should communicate as if they were on different machines.
func (t transport) network() bool { return t.tcp || t.Link != netem.Link{} }

// inRing connects this process to a benchmark ring, and passes the connection to the callback. It prints this rank's
// address, and then reads the addresses of all ranks from the next input line. Each rank sends one extra string along
// with its address, and the callback receives the strings of all ranks.
func inRing(ctx context.Context, rank int, link transport, out io.Writer, lines *bufio.Scanner, extra string, do func(conn *allreduce.Conn, extras []string) error) error {
	l, err := link.listen()
	if err != nil {
		return err
	}
	hub, creds := allreduce.NewHub(allreduce.HubOptions{NoSharedMemory: link.network()}), insecure.NewCredentials()
	server := grpc.NewServer(grpc.Creds(hub.ServerCredentials(creds)))
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	defer func() {
		server.Stop()
		hub.Stop()
		<-served
	}()
	fmt.Fprintf(out, "%s,%s\n", l.Addr(), extra)
	if !lines.Scan() {
		return errors.Join(lines.Err(), io.ErrUnexpectedEOF)
	}
	m := allreduce.Membership{Job: "bench", Generation: 1, Rank: rank}
	var extras []string
	for i, a := range strings.Fields(lines.Text()) {
		address, extra, _ := strings.Cut(a, ",")
		m.Members = append(m.Members, allreduce.Member{ID: "rank " + strconv.Itoa(i), Address: address})
		extras = append(extras, extra)
	}
	conn, err := hub.Join(ctx, m, creds)
	if err != nil {
		return err
	}
	return errors.Join(do(conn, extras), conn.Close())
}

// ringOptions returns the all-reduce options that suit the given links.
func ringOptions(link transport, segmentBytes int) allreduce.Options {
	o := allreduce.Options{SegmentBytes: segmentBytes}
	if link.network() {
		o.SegmentBytes, o.Window = cmp.Or(segmentBytes, allreduce.DefaultSegmentBytes), allreduce.DefaultWindow
	}
	return o
}
