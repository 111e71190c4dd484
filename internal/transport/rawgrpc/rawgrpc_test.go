package rawgrpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const method = "/test.Bulk/Take"

// pair returns the two ends of a connection over loopback.
func pair(t testing.TB) (near, far net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		near.Close()
		far.Close()
	})
	return near, far
}

// readAll returns the messages of a request, up to its end.
func readAll(r *Request) ([][]byte, error) {
	var all [][]byte
	for {
		n, err := r.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err == nil && n > 4<<20 {
			err = fmt.Errorf("a message of %d bytes", n)
		}
		if err != nil {
			return all, err
		}
		m := make([]byte, n)
		if err := r.Read(m[:n/3]); err != nil { // in two parts
			return all, err
		}
		if err := r.Read(m[n/3:]); err != nil {
			return all, err
		}
		all = append(all, m)
	}
}

// messages are some of random bytes and awkward lengths.
func messages(r *rand.Rand) [][]byte {
	lengths := []int{0, 1, 47, defaultFrame - prefixSize, defaultFrame, defaultWindow, maxFrame + 1, r.IntN(3 << 20)}
	all := make([][]byte, len(lengths))
	for i, n := range lengths {
		all[i] = make([]byte, n)
		for j := range min(n, 100) { // of each end, which is where mistakes show
			all[i][j], all[i][n-1-j] = byte(r.Uint32()), byte(r.Uint32())
		}
	}
	return all
}

func same(t *testing.T, got, want [][]byte) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d messages came, want %d", len(got), len(want))
	}
	for i := range want {
		if !bytes.Equal(got[i], want[i]) {
			t.Errorf("message %d of %d bytes is not what was sent", i, len(want[i]))
		}
	}
}

// TestCallAndServe: messages, metadata and status arrive.
func TestCallAndServe(t *testing.T) {
	near, far := pair(t)
	want := messages(rand.New(rand.NewPCG(1, 2)))
	var got [][]byte
	served := make(chan error, 1)
	go func() {
		served <- Serve(far, method, func(r *Request) (err error) {
			md, _ := metadata.FromIncomingContext(r.Context())
			if err := r.Accept(metadata.Pairs("heard", strings.Join(md.Get("said"), ","))); err != nil {
				return err
			}
			if got, err = readAll(r); err != nil {
				return err
			}
			return status.Error(codes.Aborted, "100 % über")
		})
	}()
	c, err := Start(near, method, metadata.Pairs("said", "this"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if md, err := c.Accepted(); err != nil || strings.Join(md.Get("heard"), ",") != "this" {
		t.Fatalf("answer %v, %v", md, err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	for i, m := range want {
		if err := c.Send(m[:i%2*len(m)/2], m[i%2*len(m)/2:]); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; status.Code(err) != codes.Aborted || !strings.HasSuffix(err.Error(), "100 % über") {
		t.Errorf("status %v", err)
	}
	c.Close()
	<-served
	same(t, got, want)
}

// raw is a codec of grpc-go for plain bytes.
type raw struct{}

func (raw) Name() string { return "raw" }

func (raw) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(*v.(*[]byte))}, nil
}

func (raw) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

// TestServeOtherClients: a client of grpc-go is served as well as a Call.
func TestServeOtherClients(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got := make(chan [][]byte, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_ = Serve(conn, method, func(r *Request) error {
			all, err := readAll(r)
			got <- all
			return errors.Join(err, status.Error(codes.DataLoss, "ü"))
		})
	}()
	cc, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(raw{})))
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := cc.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		t.Fatal(err)
	}
	want := messages(rand.New(rand.NewPCG(3, 4)))
	for _, m := range want {
		if err := s.SendMsg(&m); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.CloseSend(); err != nil {
		t.Fatal(err)
	}
	var none []byte
	if err := s.RecvMsg(&none); status.Code(err) != codes.DataLoss || !strings.HasSuffix(err.Error(), "ü") {
		t.Errorf("status %v", err)
	}
	same(t, <-got, want)
}

// TestRefusals: what is no call of the method ends with an error that says why.
func TestRefusals(t *testing.T) {
	near, far := pair(t)
	go func() { _ = Serve(far, method, func(*Request) error { return nil }) }()
	c, err := Start(near, "/test.Bulk/Other", nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Accepted(); status.Code(err) != codes.Unimplemented || !strings.Contains(err.Error(), "/test.Bulk/Other") {
		t.Errorf("another method: %v", err)
	}
	c.Close()
	for _, c := range []struct{ sent, want string }{
		{"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/2 preface"},
		{"", "EOF"},
		{"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x01\x00\x00\x00\x00\x00\x01x", "before the headers"},
		{"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x40\x01\x06\x00\x00\x00\x00\x00", "16385 bytes"},
		{"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\x00\x00\x00\x00\x00\x01", "too large"},
	} {
		err := Serve(newScript([]byte(c.sent)), method, func(*Request) error { return nil })
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.sent, err, c.want)
		}
	}
}

// TestSendAndReadAllocateNothing in steady state.
func TestSendAndReadAllocateNothing(t *testing.T) {
	near, far := pair(t)
	head, body := make([]byte, 48), make([]byte, 300<<10)
	read := make(chan error, 1)
	go func() {
		_ = Serve(far, method, func(r *Request) error {
			if err := r.Accept(nil); err != nil {
				return err
			}
			into := make([]byte, len(head)+len(body))
			for {
				if _, err := r.Next(); err != nil {
					return err
				}
				read <- r.Read(into)
			}
		})
	}()
	c, err := Start(near, method, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Accepted(); err != nil {
		t.Fatal(err)
	}
	allocs := testing.AllocsPerRun(50, func() {
		if err := errors.Join(c.Send(head, body), <-read); err != nil {
			t.Error(err)
		}
	})
	if allocs > 0 {
		t.Errorf("a message allocates %g times, want 0", allocs)
	}
}
