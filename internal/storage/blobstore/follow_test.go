package blobstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The list of a chain has chainBytes, which take copyTime on a link.
const (
	chainBytes = 6 << 20
	copyTime   = 48 * time.Second
	chainRate  = chainBytes / 48
)

// chain is a coordinator, machine 0, and workers that fetch a list from it.
type chain struct {
	t        *testing.T
	net      *simnet.Network
	machines []*chainMachine
	id       string
	files    []File // the largest first
	contents [][]byte
	began    time.Time
	fetching sync.WaitGroup
}

type chainMachine struct {
	*Store
	host string
	port *simnet.Port
	stop context.CancelFunc // ends its fetch
	took time.Duration
	err  error
}

// inChain calls play with machines that have not begun to fetch.
func inChain(t *testing.T, workers int, play func(*chain)) {
	synctest.Test(t, func(t *testing.T) {
		c := &chain{t: t, net: simnet.New(time.Millisecond), began: time.Now()}
		for i := range workers + 1 {
			m := &chainMachine{Store: newStore(t, 0), host: fmt.Sprint("10.0.0.", i)}
			c.machines, m.port = append(c.machines, m), c.net.Port(m.host)
			c.net.Rate(m.host, chainRate)
			server, listener := grpc.NewServer(grpc.WaitForHandlers(true)), m.port.Listen(m.host+":1")
			pb.RegisterFilesServer(server, &Server{Store: m.Store})
			go func() { _ = server.Serve(listener) }() // ends with the port
			defer server.Stop()
		}
		var entries []Entry
		for i, size := range []int{chainBytes * 5 / 6, chainBytes / 6, 100} {
			content := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(content) // never fails
			f := fileWith(content)
			c.files, c.contents, entries = append(c.files, f), append(c.contents, content), append(entries, Entry{fmt.Sprint(9 - i), f})
		}
		c.cache(0)
		var err error
		if c.id, err = c.machines[0].PutList(t.Context(), "/", entries); err != nil {
			t.Fatal(err)
		}
		play(c)
	})
}

func fileWith(content []byte) File {
	f, _ := Describe(func(w io.Writer) error { // never fails
		_, err := w.Write(content)
		return err
	})
	return f
}

// cache gives a machine all files.
func (c *chain) cache(i int) {
	for k, f := range c.files {
		if err := c.machines[i].Put(c.t.Context(), f, bytes.NewReader(c.contents[k])); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *chain) source(from *chainMachine, to int) Source {
	conn, err := grpc.NewClient("passthrough:"+c.machines[to].host+":1", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return from.port.DialContext(ctx, "tcp", to) }))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return Source{c.machines[to].host, conn}
}

// start lets all workers fetch, except one; 0 means none.
func (c *chain) start(except int) {
	for i, m := range c.machines {
		if i == 0 || i == except {
			continue
		}
		var upstream []Source
		for k := i - 1; k > 0 && k >= i-3; k-- {
			upstream = append(upstream, c.source(m, k))
		}
		ctx, stop := context.WithCancel(c.t.Context())
		from := []Source{c.source(m, 0)}
		m.stop = stop
		c.fetching.Go(func() {
			_, m.err = m.FetchPart(ctx, c.id, nil, upstream, from, time.Minute)
			m.took = time.Since(c.began)
		})
	}
}

// ends checks that all workers but one have the files within a multiple of copyTime, and how many copies the coordinator has sent.
func (c *chain) ends(except int, times, copies float64) {
	c.t.Helper()
	c.fetching.Wait()
	var took time.Duration
	for i, m := range c.machines {
		if i == except {
			continue
		}
		if took = max(took, m.took); m.err != nil || !m.Has(c.id) || errors.Join(readAll(m.Store, c.files[0]), readAll(m.Store, c.files[1])) != nil {
			c.t.Errorf("worker %d lacks the files: %v", i, m.err)
		}
	}
	sent := float64(c.net.Sent(c.machines[0].host)) / chainBytes
	if c.t.Logf("%.2f times as long as a copy; the coordinator sent %.2f", took.Seconds()/copyTime.Seconds(), sent); took.Seconds() > times*copyTime.Seconds() || sent > copies {
		c.t.Errorf("want at most %g and %g", times, copies)
	}
}

// damage changes the first byte of the largest file, in a folder of a machine's store.
func (c *chain) damage(i int, folder string) {
	f, err := os.OpenFile(c.machines[i].path(folder, c.files[0].SHA256), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.Write([]byte{^c.contents[0][0]})
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func TestChain(t *testing.T) {
	inChain(t, 8, func(c *chain) {
		c.start(0)
		c.ends(0, 1.15, 1.05)
	})
}

// Each worker adds the time of one chunk, which is about a tenth of a second on these links.
func TestHeavyChainOfAHundred(t *testing.T) {
	tier.From(t, tier.All)
	inChain(t, 100, func(c *chain) {
		c.start(0)
		c.ends(0, 1.5, 1.1)
	})
}

// chainFaults lets a worker fail in some way, and has the bounds for chain.ends.
var chainFaults = []struct {
	name          string
	times, copies float64
	play          func(c *chain, who int)
}{
	{"dies", 1.15, 1.1, func(c *chain, who int) {
		c.start(0)
		time.Sleep(copyTime / 3)
		c.machines[who].port.Close()
		c.machines[who].stop()
	}},
	{"gives up", 1.4, 1.1, func(c *chain, who int) {
		c.start(0)
		time.Sleep(copyTime / 3)
		c.machines[who].stop()
	}},
	{"is cut off", 1.4, 1.2, func(c *chain, who int) {
		c.start(0)
		time.Sleep(copyTime / 3)
		for _, m := range c.machines {
			c.net.Cut(c.machines[who].host, m.host)
		}
		c.machines[who].stop()
	}},
	{"never begins", 1.3, 1.1, func(c *chain, who int) { c.start(who) }},
	{"receives slowly", 1.5, 2.1, func(c *chain, who int) { // it gets a copy of its own
		c.net.Rate(c.machines[who].host, chainRate/10)
		c.start(0)
	}},
	{"has them and sends slowly", 1.4, 2.1, func(c *chain, who int) {
		c.cache(who)
		c.net.Upload(c.machines[who].host, chainRate/10)
		c.start(who)
	}},
	{"has them", 1.15, 1.1, func(c *chain, who int) {
		c.cache(who)
		c.start(0)
	}},
	{"has a damaged copy", 2.1, 2.1, func(c *chain, who int) {
		c.cache(who)
		c.damage(who, "files")
		c.start(who)
	}},
}

func TestChainClosesAroundAFault(t *testing.T) {
	const workers = 4
	for i, f := range tier.Sample(t, tier.CI, 4, chainFaults) {
		for who := 1; who < workers; who++ {
			t.Run(fmt.Sprint(who, " ", f.name), func(t *testing.T) {
				if who != 1+i%2 {
					tier.From(t, tier.CI)
				}
				inChain(t, workers, func(c *chain) {
					f.play(c, who)
					c.ends(who, f.times, f.copies)
				})
			})
		}
	}
}

// If no machine has a file, all workers of a chain fail at about the same time, and not one after the other.
func TestChainWithoutTheFile(t *testing.T) {
	inChain(t, 8, func(c *chain) {
		if err := c.machines[0].remove(c.files[:1]); err != nil {
			c.t.Fatal(err)
		}
		c.start(0)
		c.fetching.Wait()
		for i, m := range c.machines[1:] {
			if !errors.Is(m.err, ErrAbsent) || m.took > idleTimeout+time.Minute+5*time.Second {
				c.t.Errorf("worker %d after %s: %v", i+1, m.took, m.err)
			}
		}
	})
}

// A transfer that advances takes any time. Each race of the first follower costs the coordinator a flow-control window.
func TestSlowChain(t *testing.T) {
	inChain(t, 3, func(c *chain) {
		c.net.Rate(c.machines[0].host, chainRate/16)
		c.start(0)
		c.ends(0, 17.5, 1.1)
	})
}
