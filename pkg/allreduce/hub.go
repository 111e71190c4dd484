package allreduce

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/rawgrpc"
	"github.com/lockstep-ml/lockstep/pkg/allreduce/internal/shm"
)

// HubOptions configures how a Hub connects to its neighbours. A field that is zero selects the default.
type HubOptions struct {
	// ConnectTimeout limits how long to wait for a network connection to the right neighbour. The default is 10 s.
	ConnectTimeout time.Duration
	// BeginTimeout limits how long to wait for neighbours that are reachable but have not joined the ring yet, for
	// example because they are still loading data. The hub does not detect a neighbour that dies during this wait; that
	// is up to the component that assigns the ring's members. The default is ConnectTimeout.
	BeginTimeout time.Duration
	// Linger limits how long Conn.Close waits for the right neighbour to receive the segments that are still in flight.
	// The default is 5 s.
	Linger time.Duration
	// NoSharedMemory disables shared memory, so that all data goes over the network, even to a neighbour on the same
	// machine.
	NoSharedMemory bool
	// Dialer opens the network connections to neighbours. The default dials plain TCP.
	Dialer Dialer
}

// Dialer connects to other machines, as *net.Dialer does.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

func (o HubOptions) withDefaults() HubOptions {
	if o.ConnectTimeout <= 0 {
		o.ConnectTimeout = 10 * time.Second
	}
	if o.BeginTimeout <= 0 {
		o.BeginTimeout = o.ConnectTimeout
	}
	if o.Linger <= 0 {
		o.Linger = 5 * time.Second
	}
	if o.Dialer == nil {
		o.Dialer = new(net.Dialer)
	}
	return o
}

// Hub manages the ring connections of one process. It dials right neighbours, and matches the incoming streams of left
// neighbours with their rings. Each gRPC server has one Hub, which it reaches through ServerCredentials.
//
// A job gets a new generation number whenever the members of its ring change. The Hub keeps only the newest generation
// of each job:
//
//	          Join(g)                  Join(g' > g)
//	(none) -------------> g is current -------------> g' is current, g is broken
//
// A left neighbour from an older generation is rejected. A left neighbour from a newer generation waits until this
// process has joined that generation too. A generation can be joined only once.
//
// The Hub remembers the last membership of every job that it has ever served.
type Hub struct {
	opts   HubOptions
	direct connections // direct tracks the incoming connections that the hub serves itself, bypassing the gRPC server.

	patience atomic.Int64  // patience is the time.Duration that was passed to SetPatience.
	segments atomic.Uint64 // segments counts the segments that all rings of the hub have sent.

	mu      sync.Mutex // mu guards the fields below.
	newest  map[string]*Conn
	changed chan struct{} // changed is closed and replaced whenever a job gets a new generation, to wake waiting goroutines.
}

// NewHub returns a Hub that has no connections yet. It starts no goroutines.
func NewHub(opts HubOptions) *Hub {
	return &Hub{opts: opts.withDefaults(), newest: map[string]*Conn{}, changed: make(chan struct{})}
}

// SetPatience sets the longest network outage that a link survives. It applies to the links of later calls to Join. By
// default, a link breaks after 15 to 25 s without any response from the neighbour. A neighbour that is merely busy
// computing still responds.
func (h *Hub) SetPatience(d time.Duration) { h.patience.Store(int64(d)) }

// Segments returns the total number of segments that the hub's rings have sent. The count rises as long as a sum is
// making progress.
func (h *Hub) Segments() uint64 { return h.segments.Load() }

// Join connects this process to the ring that m describes. It dials the right neighbour with creds and waits for the
// left neighbour to connect, within the timeouts of HubOptions. The caller must close the returned Conn.
//
// Joining breaks the job's connection from any older generation. Join returns ErrStale if the hub has already joined
// this generation or a newer one. If a neighbour fails, the error is a *NeighbourError.
func (h *Hub) Join(ctx context.Context, m Membership, creds credentials.TransportCredentials) (*Conn, error) {
	if err := m.Validate(); err != nil {
		return nil, fmt.Errorf("allreduce: invalid membership: %w", err)
	}
	into, err := newInPlace()
	if err != nil {
		return nil, fmt.Errorf("allreduce: %w", err)
	}
	c := newConn(m, h.opts.Linger)
	c.hub, c.inPlace = h, into
	c.join = func(ctx context.Context, m Membership) (*Conn, error) { return h.Join(ctx, m, creds) }
	// Register the connection before dialing. Otherwise every rank would wait for its right neighbour to register
	// first.
	if err := h.hold(c); err != nil {
		return nil, err
	}
	if len(m.Members) == 1 {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, h.opts.BeginTimeout)
	defer cancel()
	err = c.dialRight(ctx, h.opts.ConnectTimeout, h.rightDialer(m, creds))
	if err == nil {
		err = c.awaitLeft(ctx)
	}
	if err != nil {
		c.fail(err)
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// rightDialer returns the dialer for the right neighbour in the ring that m describes.
func (h *Hub) rightDialer(m Membership, creds credentials.TransportCredentials) *wireDialer {
	to := m.right()
	if to.Dialer == nil {
		to.Dialer = h.opts.Dialer
	}
	return &wireDialer{address: to.Address, creds: creds, dialer: to.Dialer, patience: time.Duration(h.patience.Load()),
		noMemory: h.opts.NoSharedMemory || 2*DefaultWindow*len(m.Members) > shm.QueueLen}
}

// hold registers c as the newest generation of its job, and breaks the previous generation's connection. It returns
// ErrStale if c is not newer than the registered connection.
func (h *Hub) hold(c *Conn) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.newest[c.m.Job]
	if old != nil && old.m.Generation >= c.m.Generation {
		return fmt.Errorf("job %s: this worker ignores an outdated list of the job's workers "+
			"(version %d; it already uses version %d): %w", c.m.Job, c.m.Generation, old.m.Generation, ErrStale)
	}
	h.newest[c.m.Job] = c
	close(h.changed)
	h.changed = make(chan struct{})
	if old != nil {
		old.fail(fmt.Errorf("%w (version %d of the job's list of workers)", ErrStale, c.m.Generation))
	}
	return nil
}

// forget replaces a closed connection with a stub, so that its buffers can be garbage collected. The stub keeps the
// membership, which the hub needs to reject stale generations.
func (h *Hub) forget(c *Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.newest[c.m.Job] == c {
		h.newest[c.m.Job] = &Conn{m: c.m, closed: true}
	}
}

// serve matches a left neighbour's incoming stream with its Conn, and serves the stream until it ends. It then sends
// the final status. Conn.Close does not return before that.
func (h *Hub) serve(r *rawgrpc.Request) error {
	ctx := r.Context()
	md, _ := metadata.FromIncomingContext(ctx)
	who, err := parseCaller(md)
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "another worker sent an invalid request to connect for the all-reduce; check that all workers run the same release: %v", err)
	}
	c, err := h.awaitConn(ctx, who)
	if err != nil {
		return err
	}
	defer c.work.Done()
	return r.End(c.serve(newWireLeft(r)))
}

// awaitConn returns the Conn that a calling left neighbour belongs to. If this process has not joined the caller's
// generation yet, awaitConn waits for at most BeginTimeout. On success, the caller must call c.work.Done when it has
// finished.
func (h *Hub) awaitConn(ctx context.Context, who caller) (*Conn, error) {
	timeout := time.NewTimer(h.opts.BeginTimeout)
	defer timeout.Stop()
	for {
		c, changed, err := h.attachLeft(who)
		if c != nil || err != nil {
			return c, err
		}
		select {
		case <-changed:
		case <-timeout.C:
			return nil, status.Errorf(codes.FailedPrecondition, "job %s: this worker did not become ready to train within %s "+
				"(for version %d of the job's list of workers)", who.job, h.opts.BeginTimeout, who.generation)
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// attachLeft admits the calling worker as this rank's left neighbour (its predecessor in the ring), and returns the
// ring's Conn. This process may not have joined the caller's version (generation) of the ring yet. In that case,
// attachLeft instead returns a channel that is closed when it is worth trying again.
func (h *Hub) attachLeft(who caller) (*Conn, <-chan struct{}, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.newest[who.job]
	if c == nil || c.m.Generation < who.generation {
		return nil, h.changed, nil
	}
	if c.m.Generation > who.generation {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "job %s: the connecting worker has an outdated list of the job's "+
			"workers (version %d, but this worker has version %d)", who.job, who.generation, c.m.Generation)
	}
	if who.size != len(c.m.Members) || who.rank != c.m.leftRank() || who.size == 1 {
		return nil, nil, status.Errorf(codes.InvalidArgument, "job %s: the workers disagree about their order in the all-reduce "+
			"ring: position %d of %d connected to position %d of %d, which is not the next one. This is a bug in lockstep",
			who.job, who.rank, who.size, c.m.Rank, len(c.m.Members))
	}
	if err := c.takeLeft(); err != nil {
		return nil, nil, err
	}
	return c, nil, nil
}
