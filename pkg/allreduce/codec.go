package allreduce

import (
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
)

// These are the sizes of gRPC's flow-control window and of its socket buffers, in bytes. The flow-control window must
// be large enough for Options.Window segments of MaxSegmentBytes each. A smaller fixed window reduces throughput.
const (
	streamWindow = 16 << 20
	socketBuffer = 512 << 10
)

// ServerOptions returns the options that a gRPC server needs to serve the Peer.Ring method. They install a codec that
// passes ring messages through unchanged (other methods still use protobuf), enlarge the flow-control windows, and
// enable keepalive pings to detect dead peers.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec{}),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(streamWindow),
		grpc.ReadBufferSize(socketBuffer),
		grpc.WriteBufferSize(socketBuffer),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	}
}

// dialOptions returns the gRPC client options for connecting to a neighbour. The caller must add the transport
// credentials.
func dialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(streamWindow),
		grpc.WithReadBufferSize(socketBuffer),
		grpc.WithWriteBufferSize(socketBuffer),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 3 * time.Second,
		}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec{})),
	}
}

// codec is a gRPC codec that passes the ring's binary frames through unchanged and encodes all other messages with
// protobuf. One server can therefore handle both kinds of messages.
type codec struct{}

// outFrame is an encoded message, header and payload, that is ready to be sent. Its buffer returns to the pool once
// gRPC has finished with it.
type outFrame struct{ buf mem.Buffer }

// inFrame holds a received message in the buffers that gRPC delivered, without joining them.
type inFrame struct{ data mem.BufferSlice }

// Name returns the codec's name, which gRPC uses as the content subtype.
func (codec) Name() string { return "lockstep-raw" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(*outFrame); ok {
		return mem.BufferSlice{f.buf}, nil
	}
	return protobuf().Marshal(v)
}

// Unmarshal implements encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if f, ok := v.(*inFrame); ok {
		data.Ref()
		f.data = data
		return nil
	}
	return protobuf().Unmarshal(data, v)
}

func protobuf() encoding.CodecV2 { return encoding.GetCodecV2(proto.Name) }

// segment decodes the received frame into a Segment, which takes ownership of the frame's buffers. If decoding fails,
// segment frees the buffers.
func (f *inFrame) segment() (*Segment, error) {
	data := f.data
	f.data = nil
	s, err := parseFrame(data)
	if err != nil {
		data.Free()
		return nil, err
	}
	return s, nil
}

// parseFrame decodes a frame into a Segment without copying the payload. The frame may be split across the buffers of
// data at any byte. The segment refers to those buffers, and its Free function frees them.
func parseFrame(data mem.BufferSlice) (*Segment, error) {
	var head [HeaderSize]byte
	n := copyPrefix(head[:], data)
	h, err := ParseHeader(head[:n], data.Len())
	if err != nil {
		return nil, err
	}
	s := &Segment{Header: h, Payload: make([][]byte, 0, len(data)), Free: data.Free}
	skip := HeaderSize
	for _, b := range data {
		p := b.ReadOnlyData()
		if skip >= len(p) {
			skip -= len(p)
			continue
		}
		s.Payload = append(s.Payload, p[skip:])
		skip = 0
	}
	return s, nil
}

func copyPrefix(dst []byte, data mem.BufferSlice) int {
	n := 0
	for _, b := range data {
		n += copy(dst[n:], b.ReadOnlyData())
	}
	return n
}

// bufferPool recycles the buffers of outgoing frames. gRPC calls Put when it has finished with a buffer.
type bufferPool struct{ free sync.Pool }

// minBuffer is the smallest capacity of a buffer, in bytes. gRPC's mem package does not return small buffers to their
// pool, so every buffer must be above its threshold.
const minBuffer = 4 << 10

// Get implements mem.BufferPool.
func (p *bufferPool) Get(n int) *[]byte {
	if b, ok := p.free.Get().(*[]byte); ok && cap(*b) >= n {
		*b = (*b)[:n]
		return b
	}
	b := make([]byte, n, max(n, minBuffer))
	return &b
}

// Put implements mem.BufferPool.
func (p *bufferPool) Put(b *[]byte) { p.free.Put(b) }

// frame copies a header and its payload into a pooled buffer, ready for sending.
func (p *bufferPool) frame(h Header, payload []byte) *outFrame {
	b := p.Get(HeaderSize + len(payload))
	h.Put(*b)
	copy((*b)[HeaderSize:], payload)
	return &outFrame{buf: mem.NewBuffer(b, p)}
}
