package coordinator

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const modemRate = 100_000 / 8 // bytes per second

// modem connects the machine "home" with a follower at modemRate. Both directions buffer 8 MiB, first in, first out.
type modem struct {
	*group
	network *simnet.Network
	dials   atomic.Int32
}

func newModem(t *testing.T) *modem {
	m := &modem{network: simnet.New(10 * time.Millisecond)}
	m.network.Window = 8 << 20
	m.group = startGroup(t, m.network.Port("127.0.0.1"), 2, func(c *Config) { c.ElectionTimeout = 3 * time.Second })
	port, follower := m.network.Port("modem"), m.peers[m.follower()]
	listener := port.Listen("modem:1")
	var copying sync.WaitGroup
	t.Cleanup(copying.Wait)
	t.Cleanup(port.Close)
	copying.Go(func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			if far, err := port.DialContext(t.Context(), "tcp", follower); err == nil {
				copying.Go(func() { trickle(far, near) })
				copying.Go(func() { trickle(near, far) })
			}
		}
	})
	return m
}

func trickle(to, from net.Conn) {
	defer to.Close()
	for packet := make([]byte, 1500); ; {
		n, err := from.Read(packet)
		time.Sleep(time.Duration(n) * time.Second / modemRate)
		if _, lost := to.Write(packet[:n]); err != nil || lost != nil {
			return
		}
	}
}

func (m *modem) DialContext(ctx context.Context, network, to string) (net.Conn, error) {
	m.dials.Add(1)
	return m.network.Port("home").DialContext(ctx, network, to)
}

// model makes a job succeed with a model that the coordinators lack. It returns a client behind the modem.
func (m *modem) model(size int) (c *client.Client, job string, content blobstore.Content) {
	model := bytes.Repeat([]byte("weights "), size/8)
	content = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(model)), nil }
	f, err := content.Describe()
	c, clientErr := client.New(client.Config{Coordinators: []string{"modem:1"}, Security: client.Security{Dialer: m}})
	if err := errors.Join(err, clientErr); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { c.Close() })
	job = m.submit(m.leader(), "a")
	w := m.connect(&pb.Hello{WorkerId: "w1"})
	defer w.cancel()
	a := w.assignment()
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{JobId: a.JobId, Generation: a.Generation, WeightsSha256: f.SHA256}}})
	m.eventually("end of the job", func() bool { return m.get(m.leader(), job).State == pb.JobState_JOB_STATE_SUCCEEDED })
	return c, job, content
}

func TestTransfersOnASlowLink(t *testing.T) {
	tier.From(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		const size = 6 << 20 // more than the window
		m := newModem(t)
		c, job, content := m.model(size)
		for _, transfer := range []struct {
			name string
			run  func() error
		}{
			{"upload", func() error { return c.RestoreModel(t.Context(), job, content) }},
			{"download", func() error { return c.Download(t.Context(), job, io.Discard) }}, // it checks the hash
		} {
			began, ideal := time.Now(), size*time.Second/modemRate
			err := transfer.run()
			if took := time.Since(began); err != nil || m.dials.Load() != 1 || took < ideal || took > ideal*11/10 {
				t.Fatalf("%s: %v after %s and %d connections, want one connection and about %s", transfer.name, err, took, m.dials.Load(), ideal)
			}
		}
	})
}

func TestDeadLinkEndsASlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModem(t)
		c, job, content := m.model(600 << 10)
		const cutAfter = 30 * time.Second
		time.AfterFunc(cutAfter, func() {
			m.network.Cut("modem", "home")
			m.network.Cut("home", "modem")
		})
		began := time.Now()
		err := c.RestoreModel(t.Context(), job, content)
		if after := time.Since(began) - cutAfter; !errors.Is(err, client.ErrUnreachable) || after < 0 || after > 30*time.Second {
			t.Errorf("%s after the cut: %v", after, err)
		}
	})
}

// Workers get shards and checkpoints with Fetch, and leave the cluster if their work shows no progress for a minute.
func TestWorkAdvancesOnASlowLink(t *testing.T) {
	tier.From(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		m := newModem(t)
		_, _, content := m.model(6 << 20)
		f, err := content.Describe()
		options, dialErr := secure.DialOptions(secure.Config{Dialer: m})
		conn, connErr := grpc.NewClient("modem:1", append(options, grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}))...)
		if err := errors.Join(err, dialErr, connErr); err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := progress.WithStallTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := blobstore.Output(f, content).Send(ctx, conn, func(int64, int64) {}); err != nil {
			t.Fatalf("send: %v", err)
		}
		err = blobstore.Source{Conn: conn}.Read(ctx, f, func(r io.Reader) error {
			_, err := io.Copy(io.Discard, r) // it checks the hash
			return err
		})
		if err != nil || m.dials.Load() != 1 {
			t.Errorf("fetch: %v, with %d connections", err, m.dials.Load())
		}
	})
}
