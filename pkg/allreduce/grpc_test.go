package allreduce_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/rawgrpc"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	lockstepv1 "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// peer is the server that a worker runs, as far as rings need it.
type peer struct {
	lockstepv1.UnimplementedPeerServer
	hub     *allreduce.Hub
	address string
	dialer  allreduce.Dialer
	server  *grpc.Server
}

// call opens a ring stream to a peer on an in-memory network, and waits until the peer has accepted it.
func (p *peer) call(t *testing.T, md metadata.MD) (*rawgrpc.Call, error) {
	conn, err := p.dialer.DialContext(t.Context(), "tcp", p.address)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	call, err := rawgrpc.Start(conn, lockstepv1.Peer_Ring_FullMethodName, md)
	if err == nil {
		_, err = call.Accepted()
	}
	return call, err
}

// stop ends the process, as far as others can tell.
func (p *peer) stop() {
	p.server.Stop()
	p.hub.Stop()
}

// patient bounds waits that only a hang can exhaust.
const patient = time.Minute

// memoryNetwork is a Dialer whose peers also listen in memory.
type memoryNetwork struct {
	*simnet.Port
	host  string
	ports int
	// ethernet, unless it is nil, carries what the callers of connections write.
	ethernet *ethernet
}

// inMemory returns options for peers on an in-memory network. Tests in which timeouts matter use it inside
// synctest.Test, where a busy machine causes none.
func inMemory(t *testing.T, opts allreduce.HubOptions) allreduce.HubOptions {
	t.Cleanup(func() { time.Sleep(patient) }) // fake time stops with the test, so let pending timeouts expire
	opts.Dialer, opts.NoSharedMemory = &memoryNetwork{Port: simnet.New(100 * time.Microsecond).Port("host"), host: "host"}, true
	return opts
}

// listen listens at a new address that the dialer reaches.
func listen(t testing.TB, dialer allreduce.Dialer) net.Listener {
	t.Helper()
	if d, ok := dialer.(*memoryNetwork); ok {
		d.ports++
		return d.Listen(fmt.Sprint(d.host, ":", d.ports))
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// newPeer serves a hub until the test ends.
func newPeer(t testing.TB, opts allreduce.HubOptions, creds credentials.TransportCredentials) *peer {
	hub := allreduce.NewHub(opts)
	t.Cleanup(hub.Stop)
	p := serve(t, opts.Dialer, &peer{hub: hub}, hub.ServerCredentials(creds))
	p.hub = hub
	return p
}

// serve serves any Peer, where the dialer reaches it, until the test ends.
func serve(t testing.TB, dialer allreduce.Dialer, service lockstepv1.PeerServer, creds credentials.TransportCredentials) *peer {
	t.Helper()
	l := listen(t, dialer)
	p := &peer{address: l.Addr().String(), dialer: dialer}
	p.server = grpc.NewServer(grpc.Creds(creds))
	lockstepv1.RegisterPeerServer(p.server, service)
	served := make(chan error, 1)
	go func() { served <- p.server.Serve(l) }()
	t.Cleanup(func() {
		p.server.Stop()
		<-served
	})
	return p
}

func newPeers(t testing.TB, n int, opts allreduce.HubOptions, creds credentials.TransportCredentials) []*peer {
	peers := make([]*peer, n)
	for i := range peers {
		peers[i] = newPeer(t, opts, creds)
	}
	return peers
}

// membership is that of one rank of a ring over peers, w0, w1, ….
func membership(peers []*peer, generation uint64, rank int) allreduce.Membership {
	m := allreduce.Membership{Job: "digits-1", Generation: generation, Rank: rank}
	for i, p := range peers {
		m.Members = append(m.Members, allreduce.Member{ID: fmt.Sprintf("w%d", i), Address: p.address})
	}
	return m
}

// connect makes a ring over all peers.
func connect(t testing.TB, peers []*peer, generation uint64, creds credentials.TransportCredentials) []*allreduce.Conn {
	t.Helper()
	conns := make([]*allreduce.Conn, len(peers))
	var g errgroup.Group
	for i, p := range peers {
		g.Go(func() (err error) {
			conns[i], err = p.hub.Join(t.Context(), membership(peers, generation, i), creds)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	return conns
}

func closeConns(t testing.TB, conns []*allreduce.Conn) {
	t.Helper()
	var g errgroup.Group
	for _, c := range conns {
		g.Go(c.Close)
	}
	if err := g.Wait(); err != nil {
		t.Errorf("Close: %v", err)
	}
}

// TestConnLink runs the suite over rings in shared memory, on the network, and with TLS.
func TestConnLink(t *testing.T) {
	server, client := mutualTLS(t)
	for _, c := range []struct {
		name           string
		server, client credentials.TransportCredentials
		network        bool // without shared memory
	}{
		{"shared memory", plain, plain, false},
		{"network", plain, plain, true},
		{"network, mutual TLS", server, client, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			linktest.Run(t, func(t *testing.T, size int) []linktest.Link {
				peers := newPeers(t, size, allreduce.HubOptions{Linger: 100 * time.Millisecond, NoSharedMemory: c.network}, c.server)
				links := make([]linktest.Link, size)
				together(t, size, func(i int) (err error) {
					links[i], err = peers[i].hub.Join(t.Context(), membership(peers, 9, i), c.client)
					return err
				})
				return links
			})
		})
	}
}

// together runs f for every rank at once.
func together(t testing.TB, size int, f func(rank int) error) {
	t.Helper()
	var g errgroup.Group
	for rank := range size {
		g.Go(func() error { return f(rank) })
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

func TestMemLink(t *testing.T) {
	linktest.Run(t, func(t *testing.T, size int) []linktest.Link {
		links := make([]linktest.Link, size)
		for i, l := range linktest.Ring(size) {
			links[i] = l
		}
		return links
	})
}

// mutualTLS returns the credentials of two sides that ask each other for a
// certificate of one authority.
func mutualTLS(t testing.TB) (server, client credentials.TransportCredentials) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "lockstep test"},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IsCA:         true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	root, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(root)
	conf := &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
	return credentials.NewTLS(conf), credentials.NewTLS(conf)
}

// within returns a context that fails a test that hangs.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
